import { closeSync, openSync, readdirSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";

import type { Propagation, Revision } from "@coatcheck/client";

/*
 * The history of a run: what each process did and saw, in JSON lines. Every instant is one of the
 * machine's monotonic clock, which is the same in all processes, whatever their wall clocks say.
 * A record is written before the next thing happens, so that `kill -9` loses none, but for answers
 * that were the same again and again: of those in the last second of a service that is killed.
 */

/** A token in a history, by a name that opens nothing. A session has a new one after each rotation. */
export interface Ticket {
  readonly id: string;
  readonly sessionId: string;
  /** Empty for an anonymous session. */
  readonly subject: string;
  readonly deviceId: string;
  /** The revision of the session's creation. */
  readonly issued: Revision | undefined;
  /** The time after its creation at which the session ends by itself, in ms; null if it is long. */
  readonly lifeMs: number | null;
}

/** The calls that a service makes besides validations. */
export const OPERATIONS = [
  "create",
  "revoke",
  "revoke-everywhere",
  "revoke-subject",
  "log-in",
  "rotate",
  "update",
  "get",
  "list",
  "follow",
] as const;

/** One of these calls. */
export type Operation = (typeof OPERATIONS)[number];

/** A call as it was sent. What it is about depends on the operation. */
export interface Sent {
  readonly kind: "sent";
  readonly call: string;
  readonly operation: Operation;
  readonly atMs: number;
  readonly ticket?: Ticket;
  readonly subject?: string;
  readonly exceptSessionId?: string;
  readonly deviceId?: string;
}

/** A call as it was answered. */
export interface Returned {
  readonly kind: "returned";
  readonly call: string;
  readonly atMs: number;
  /**
   * `done`: it was applied. `declined`: an answer that is no. `not-applied`, `unknown`: it failed,
   * and the error says so.
   */
  readonly outcome: "done" | "declined" | "not-applied" | "unknown";
  readonly reason?: string;
  /** The token that a creation, a login or a rotation gave. */
  readonly ticket?: Ticket;
  /** True of a revocation if something had ended the session before. */
  readonly wasEnded?: boolean;
  /** True if the authority had no record of the session, and only had caches ask anew. */
  readonly wasUnknown?: boolean;
  readonly achieved?: Propagation;
  /** Absent, or null in the file: nothing bounds it. */
  readonly effectiveWithinMs?: number | null;
  /** The place of a revocation in the log. */
  readonly revision?: Revision | undefined;
}

/** The same answer to one token again and again, in one record. */
export interface Validated {
  readonly kind: "validated";
  readonly ticket: string;
  /** `valid`, `unavailable`, or the outcome of a token that is not valid. */
  readonly answer: string;
  readonly source: "cache" | "authority";
  readonly count: number;
  /** The instant before the first of these calls. */
  readonly firstMs: number;
  /** The instant before the last of them. */
  readonly lastMs: number;
  /** The latest instant for which one of them claimed to be true: its call's, less its `ageMs`. */
  readonly provenMs: number;
  /** The instant after the last answer. */
  readonly answeredMs: number;
}

/** An answer that had to know of a revocation, by its revision. */
interface AskedSince {
  readonly kind: "asked-since";
  readonly ticket: string;
  /** The instant at which the revocation had been answered. */
  readonly revokedMs: number;
  readonly atMs: number;
  readonly answer: string;
}

/** An answer to a question with a condition that no session meets. */
interface AskedTooMuch {
  readonly kind: "asked-too-much";
  readonly ticket: string;
  readonly atMs: number;
  readonly answer: string;
}

/** An event of the log that a service was told of. */
export interface Heard {
  readonly kind: "heard";
  readonly atMs: number;
  readonly eventId: string;
  readonly event: "revoked" | "changed";
  readonly sessionId?: string;
  readonly subject?: string;
  readonly except?: readonly string[];
  /** The revision before which the subject's ended sessions were issued. */
  readonly cutoff?: Revision;
}

/** The end of a followed connection. */
interface Unfollowed {
  readonly kind: "unfollowed";
  readonly call: string;
  readonly atMs: number;
  readonly answer: string;
}

/** An event that a listener read. */
interface Read {
  readonly kind: "read";
  /** True for CHANGED. */
  readonly isChange?: boolean;
  readonly atMs: number;
  readonly revision: Revision;
  /** The one session that ended; absent where there may be more. */
  readonly sessionId?: string;
}

/** A listener was told that it may have missed events. */
interface ResetRead {
  readonly kind: "reset";
  readonly atMs: number;
  /** The stretch of one partition that it did not read; from its beginning where `from` is absent. */
  readonly from?: Revision | undefined;
  readonly through: Revision;
}

/** A stream that broke a promise, and which. */
interface StreamBroken {
  readonly kind: "stream-broken";
  readonly atMs: number;
  readonly sentence: string;
}

/** How a service's validations have travelled since it started. */
export interface Carried {
  /** The results that arrived on a validation stream. */
  readonly streamed: number;
  /** The unary ValidateSession calls. */
  readonly unary: number;
  /** The items that had no result when their stream ended. */
  readonly cut: number;
  /** The results that arrived after their deadline. */
  readonly late: number;
}

/** A record as a process writes it. */
type Entry =
  | Sent
  | Returned
  | Validated
  | AskedSince
  | AskedTooMuch
  | Heard
  | Unfollowed
  | Read
  | ResetRead
  | StreamBroken
  | ({ readonly kind: "carried"; readonly atMs: number } & Carried);

/** A record with the name of the process that wrote it. */
export type Recorded<Record extends Entry = Entry> = Record & { readonly by: string };

const EXTENSION = ".jsonl";

/** A file of records that is complete whenever its process ends. */
export class HistoryWriter {
  readonly #file: number;
  #isOpen = true;

  /** Opens the file of this process. One that is started again has another one. */
  constructor(folder: string, name: string) {
    this.#file = openSync(join(folder, `${name}-${String(process.pid)}${EXTENSION}`), "a");
  }

  /** Writes a record. An answer that comes after the end is left out. */
  write(entry: Entry): void {
    if (this.#isOpen) writeSync(this.#file, `${JSON.stringify(entry)}\n`);
  }

  close(): void {
    this.#isOpen = false;
    closeSync(this.#file);
  }
}

/**
 * Reads the histories of a folder, in the order of their instants. A line that a kill cut off is
 * left out.
 */
export function readHistories(folder: string): Recorded[] {
  const files = readdirSync(folder).filter((name) => name.endsWith(EXTENSION));
  const records = files.flatMap((file) => {
    const by = file.slice(0, -EXTENSION.length);
    const lines = readFileSync(join(folder, file), "utf8").split("\n").slice(0, -1);
    return lines.map((line): Recorded => ({ by, ...(JSON.parse(line) as Entry) }));
  });
  return records.sort((a, b) => instantOf(a) - instantOf(b));
}

/** The instant at which a record was complete. */
function instantOf(record: Entry): number {
  return record.kind === "validated" ? record.answeredMs : record.atMs;
}
