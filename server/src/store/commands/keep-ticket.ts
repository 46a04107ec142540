/** An import mapping to read or to keep: the note of which session one of another store became. */
export interface ImportMappingCommand {
  readonly partition: number;
  /** A key digest. */
  readonly ticket: string;
  /** The least time for which it is kept from now on, in ms. Undefined: nothing is written. */
  readonly keepMs?: number | undefined;
  /** The content of the mapping if there is none yet; empty: it is void. Undefined: none is made. */
  readonly sessionId?: string | undefined;
}
