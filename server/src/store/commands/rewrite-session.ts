import type { EarlierFacts } from "./session-record.js";

/**
 * A command to replace the stored bytes of a session's data and earlier versions, for example to
 * re-encrypt them.
 */
export interface RewriteCommand {
  readonly sessionId: string;
  /** The session version at which the data was read. */
  readonly expectedVersion: number;
  readonly facts: Buffer;
  /** Undefined to leave the private attributes as they are. */
  readonly privateFacts?: Buffer | undefined;
  readonly history: readonly EarlierFacts[];
}

/**
 * The result of a rewrite. `overtaken` means that the record has changed or was deleted since it
 * was read.
 */
export type RewriteResult = "rewritten" | "overtaken";
