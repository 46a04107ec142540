import type { EarlierFacts } from "./session-record.js";

/** The facts and the history of a session in other bytes, as under another key. */
export interface RewriteCommand {
  readonly sessionId: string;
  /** The version that they were read at. */
  readonly expectedVersion: number;
  readonly facts: Buffer;
  readonly history: readonly EarlierFacts[];
}

/** The result of a rewrite. Overtaken: the record is at another version, or gone. */
export type RewriteResult = "rewritten" | "overtaken";
