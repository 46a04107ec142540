import { closeSync, openSync, readdirSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";

import type { Propagation, Revision } from "@coatcheck/client";

/*
 * The history of a run: what each process did and saw, as JSON lines. All times are on the
 * machine's monotonic clock, which processes share whatever their wall clocks say. Records are
 * written synchronously, so `kill -9` loses only the last second of repeated validation results.
 */

/**
 * Identifies a token without its secret. Records call it `ticket`. Each rotation issues a new one.
 */
export interface TokenRef {
  readonly id: string;
  readonly sessionId: string;
  /** Empty for an anonymous session. */
  readonly subject: string;
  readonly deviceId: string;
  /** The revision of the session's creation. */
  readonly issued: Revision | undefined;
  /** The session's absolute timeout; null for a long-lived session. */
  readonly lifeMs: number | null;
  /** The requested lifetime of a delegation token. It is absent for a session token. */
  readonly delegatedForMs?: number;
  /** The shortest lifetime, if the authority chooses it. `delegatedForMs` is then the longest. */
  readonly delegatedAtLeastMs?: number;
  /** The fingerprint of a delegation token's key. */
  readonly key?: string;
  /** True for a header token that is presented with the signed session that it was issued with. */
  readonly isSigned?: boolean;
}

/** The calls that a service makes besides validations. */
export const OPERATIONS = [
  "create",
  "revoke",
  "revoke-everywhere",
  "revoke-subject",
  "log-in",
  "rotate",
  "delegate",
  "update",
  "get",
  "list",
  "follow",
] as const;

export type Operation = (typeof OPERATIONS)[number];

/** The operation determines which optional fields are set. */
export interface CallSent {
  readonly kind: "sent";
  readonly call: string;
  readonly operation: Operation;
  readonly atMs: number;
  readonly ticket?: TokenRef;
  readonly subject?: string;
  readonly exceptSessionId?: string;
  readonly deviceId?: string;
}

/** The traces that writes have left in a session. */
export interface SessionSnapshot {
  readonly sessionId: string;
  readonly version: number;
  /** The call that created the session. It is absent if the session began as an anonymous one. */
  readonly creation?: string | undefined;
  /** The calls whose updates the session has. */
  readonly updates: readonly string[];
}

export interface CallReturned {
  readonly kind: "returned";
  readonly call: string;
  readonly atMs: number;
  /**
   * `done`: applied. `declined`: the response was negative. `not-applied`, `unknown`: the call
   * failed, and this is what the error said about its effect.
   */
  readonly outcome: "done" | "declined" | "not-applied" | "unknown";
  readonly reason?: string;
  /** The token that a creation, login, rotation or delegation issued. */
  readonly ticket?: TokenRef;
  /** The sessions that the call returned. */
  readonly sessions?: readonly SessionSnapshot[];
  /** True if the session was already revoked. */
  readonly wasEnded?: boolean;
  /** True if the authority had no record of the session, and only invalidated caches. */
  readonly wasUnknown?: boolean;
  readonly achieved?: Propagation;
  /** Absent, or null in the file, if there is no bound. */
  readonly effectiveWithinMs?: number | null;
  /** The revision of a revocation. */
  readonly revision?: Revision | undefined;
}

/** Consecutive validations of one token with the same result. */
export interface ValidationRun {
  readonly kind: "validated";
  readonly ticket: string;
  /** `valid`, `unavailable`, or the outcome of a token that is not valid. */
  readonly answer: string;
  readonly source: "cache" | "authority";
  readonly count: number;
  /** The time just before the first call. */
  readonly firstMs: number;
  /** The time just before the last call. */
  readonly lastMs: number;
  /** The latest time at which a result claims that the token was valid: call time minus `ageMs`. */
  readonly provenMs: number;
  /** The time just after the last result. */
  readonly answeredMs: number;
}

/** A validation with the revision of the token's revocation as `minRevision`. */
interface MinRevisionProbe {
  readonly kind: "asked-since";
  readonly ticket: string;
  /** When the revocation returned. */
  readonly revokedMs: number;
  readonly atMs: number;
  readonly answer: string;
}

/** A validation with a requirement that no session meets. */
interface RequirementProbe {
  readonly kind: "asked-too-much";
  readonly ticket: string;
  readonly atMs: number;
  readonly answer: string;
}

/** A log event that a service received. */
export interface EventReceived {
  readonly kind: "heard";
  readonly atMs: number;
  readonly eventId: string;
  readonly event: "revoked" | "changed";
  readonly sessionId?: string;
  readonly subject?: string;
  readonly except?: readonly string[];
  /** The event revokes the subject's sessions that were issued before this revision. */
  readonly cutoff?: Revision;
}

/** The signal of a `follow` call aborted. */
interface FollowEnded {
  readonly kind: "unfollowed";
  readonly call: string;
  readonly atMs: number;
  readonly answer: string;
}

/** An event that a listener read. */
interface EventRead {
  readonly kind: "read";
  /** True for CHANGED. */
  readonly isChange?: boolean;
  readonly atMs: number;
  readonly revision: Revision;
  /** Absent unless the event targets a single session. */
  readonly sessionId?: string;
}

/** The listener may have missed events. */
interface ResetRead {
  readonly kind: "reset";
  readonly atMs: number;
  /** The skipped range of one partition. Without `from`, it starts at the beginning of the log. */
  readonly from?: Revision | undefined;
  readonly through: Revision;
}

/** The stream violated its contract, as `sentence` describes. */
interface StreamBroken {
  readonly kind: "stream-broken";
  readonly atMs: number;
  readonly sentence: string;
}

/** Every authority instance has reloaded its configuration without this delegation key, or has exited. */
interface KeyRemoved {
  readonly kind: "key-removed";
  readonly atMs: number;
  /** The key's fingerprint. */
  readonly key: string;
}

/** A receiver is about to create its SDK client. */
interface ClientStarted {
  readonly kind: "started";
  readonly atMs: number;
}

/** A validation of this token filled the cache from its signed session. */
interface SignedSessionUsed {
  readonly kind: "signed-used";
  readonly ticket: string;
  readonly atMs: number;
}

/** An SDK client's counters of signed sessions since it started. */
export interface SignedSessionCounts {
  readonly kind: "signed-counts";
  readonly atMs: number;
  readonly used: number;
  /** By cause. */
  readonly ignored: Readonly<Record<string, number>>;
}

/** A service's calls of one kind since it started, by transport. */
export interface CallCounts {
  /** The results that arrived on a stream. */
  readonly streamed: number;
  /** The unary calls of the methods that a stream can carry. */
  readonly unary: number;
  /** The items that had no result when their stream ended. */
  readonly cut: number;
  /** The results that arrived after their deadline. */
  readonly late: number;
}

export type TransportCounts = Readonly<Record<"validations" | "writes" | "syncs", CallCounts>>;

/** A record as a process writes it. */
type Entry =
  | CallSent
  | CallReturned
  | ValidationRun
  | MinRevisionProbe
  | RequirementProbe
  | EventReceived
  | FollowEnded
  | EventRead
  | ResetRead
  | StreamBroken
  | KeyRemoved
  | ClientStarted
  | SignedSessionUsed
  | SignedSessionCounts
  | ({ readonly kind: "carried"; readonly atMs: number } & TransportCounts);

/** A record with the name of the process that wrote it. */
export type HistoryRecord<Record extends Entry = Entry> = Record & { readonly by: string };

export interface History {
  write(entry: Entry): void;
}

const EXTENSION = ".jsonl";

/** Writes synchronously, so that the file is complete even if the process is killed. */
export class HistoryWriter implements History {
  readonly #name: string;
  readonly #file: number;
  #isOpen = true;

  /** A restarted process gets a new file. */
  constructor(folder: string, name: string) {
    this.#name = `${name}-${String(process.pid)}`;
    this.#file = openSync(join(folder, this.#name + EXTENSION), "a");
  }

  /** Drops records that arrive after `close`. */
  write(entry: Entry | HistoryRecord): void {
    if (this.#isOpen) writeSync(this.#file, `${JSON.stringify(entry)}\n`);
  }

  /**
   * Returns the history of a further SDK client, which the checks treat as another process. It
   * shares the file, because a fault can leave this process without free file descriptors.
   */
  forClient(name: string): History {
    return {
      write: (entry) => {
        this.write({ ...entry, by: `${this.#name}-${name}` });
      },
    };
  }

  close(): void {
    this.#isOpen = false;
    closeSync(this.#file);
  }
}

/** Merges a folder's histories in chronological order, without lines that a kill truncated. */
export function readHistories(folder: string): HistoryRecord[] {
  const files = readdirSync(folder).filter((name) => name.endsWith(EXTENSION));
  const records = files.flatMap((file) => {
    const by = file.slice(0, -EXTENSION.length);
    const lines = readFileSync(join(folder, file), "utf8").split("\n").slice(0, -1);
    return lines.map((line): HistoryRecord => ({ by, ...(JSON.parse(line) as Entry) }));
  });
  return records.sort((a, b) => timeOf(a) - timeOf(b));
}

function timeOf(record: Entry): number {
  return record.kind === "validated" ? record.answeredMs : record.atMs;
}
