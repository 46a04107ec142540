import type { SessionEnd } from "../../session/outcome.ts";
import type { Revision } from "../../session/revision.ts";

export interface SessionRecord {
  readonly sessionId: string;
  /**
   * The session data: an encoded `Session` message without the fields that the store sets. The
   * store never decodes it.
   */
  readonly data: Buffer;
  readonly state: "active" | "revoked" | "expired";
  readonly createdAtMs: number;
  readonly lastSeenAtMs: number;
  /** The idle timeout in ms, or 0 if there is none. */
  readonly idleTimeoutMs: number;
  readonly absoluteDeadlineMs: number;
  readonly updatedAtMs: number;
  readonly version: number;
  /** The number of touches that were written, which is at most one per touch interval. */
  readonly recordedUses: number;
  readonly issued: Revision;
  /** When and why the session ended. It is set unless `state` is `active`. */
  readonly end: SessionEnd | undefined;
  /** The store's time when the record was read. */
  readonly nowMs: number;
  /**
   * Earlier versions of the session data, newest first. They are included only if
   * `ReadOptions.history` is set.
   */
  readonly history?: readonly EarlierVersion[];
  /**
   * The encoded private attributes, if the session has any. Only a read with
   * `ReadOptions.privateData` returns them.
   */
  readonly privateData?: Buffer | undefined;
}

/** A session's data as this instance last saw it. It may be outdated, and the session may be gone. */
export interface HeldRecord extends Pick<SessionRecord, "sessionId" | "data" | "version"> {
  /** The stored form of `data`, and the log generation in which it was read. */
  readonly basis: { readonly storedData: Buffer; readonly generation: number };
}

/** An earlier version of the session data, which an update replaced. */
export type EarlierVersion = Pick<SessionRecord, "version" | "updatedAtMs" | "data">;

/** The parts of a record that are read only on demand. */
export interface ReadOptions {
  readonly history?: boolean;
  readonly privateData?: boolean;
  /** If true and the session was recovered, the latest recovered session is read instead. */
  readonly latest?: boolean;
  /** If false, encrypted attributes are not decrypted, so the read needs no key. @default true */
  readonly decrypt?: boolean;
}
