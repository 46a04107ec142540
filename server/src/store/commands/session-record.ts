import type { SessionEnd } from "../../session/outcome.js";
import type { Revision } from "../../session/revision.js";

/** A session as the store shows it. */
export interface SessionRecord {
  readonly sessionId: string;
  /** The encoded `Session` without anything the store sets. The store never looks into it. */
  readonly facts: Buffer;
  readonly state: "active" | "revoked" | "expired";
  readonly createdAtMs: number;
  readonly lastSeenAtMs: number;
  /** 0: no idle timeout. */
  readonly idleTimeoutMs: number;
  readonly absoluteDeadlineMs: number;
  readonly updatedAtMs: number;
  readonly version: number;
  /** The uses that were written: at most one in a touch interval. */
  readonly recordedUses: number;
  readonly issued: Revision;
  /** Present where `state` is not `active`. */
  readonly end: SessionEnd | undefined;
  /** The store's time when the record was read. */
  readonly nowMs: number;
  /** The facts before the last updates, newest first. Only where a read asked for them. */
  readonly history?: readonly EarlierFacts[];
}

/** The facts that an update replaced. */
export type EarlierFacts = Pick<SessionRecord, "version" | "updatedAtMs" | "facts">;

/** The parts of a record that are read only on demand. */
export interface ReadOptions {
  readonly history?: boolean;
  /** False: encrypted attributes stay so, and the read needs no key. @default true */
  readonly decrypt?: boolean;
}
