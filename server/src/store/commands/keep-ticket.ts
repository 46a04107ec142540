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
}
