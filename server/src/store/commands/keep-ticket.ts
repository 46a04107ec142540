import type { Revision } from "../../session/revision.js";

/**
 * A command to read, create or extend an import mapping, which links a session from another store
 * to its imported session.
 */
export interface ImportMappingCommand {
  readonly partition: number;
  /** The digest under which the mapping is stored. */
  readonly ticket: string;
  /**
   * The minimum time to retain the mapping from now on, in ms. If undefined, the mapping is only
   * read.
   */
  readonly keepMs?: number | undefined;
  /**
   * The session id to store if the mapping does not exist yet. An empty string creates a void
   * mapping that leads to no session, and undefined creates none.
   */
  readonly sessionId?: string | undefined;
  /**
   * The import that this mapping completes. A store that can lose writes keeps a copy, so that the
   * session is not imported again if it was revoked.
   */
  readonly imported?: ImportedSession | undefined;
}

/** The values that decide which revocations cover an imported session. */
export interface ImportedSession {
  /** The key of the creation mapping, which is in the session's partition. */
  readonly ticket: string;
  readonly keepMs: number;
  readonly sessionId: string;
  readonly tenantId: string;
  readonly clientId: string;
  readonly subject: string;
  readonly issued: Revision;
  readonly createdAtMs: number;
}
