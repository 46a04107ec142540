import type { Revision } from "../../session/revision.ts";

/**
 * A command to read, create or extend an import mapping, which links a session from another store
 * to its imported session.
 */
export interface ImportMappingCommand {
  readonly partition: number;
  /** The digest under which the mapping is stored. */
  readonly mappingKey: string;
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
  readonly mappingKey: string;
  readonly keepMs: number;
  readonly sessionId: string;
  readonly tenantId: string;
  readonly clientId: string;
  readonly subject: string;
  readonly issued: Revision;
  readonly createdAtMs: number;
}

/**
 * One step on a provider index. An index holds the sessions that one kind of OpenID Connect logout
 * ends, and the time of the latest such logout. Both are in one partition, so of a concurrent `add`
 * and `logout`, the later step always sees the earlier one.
 */
export type ProviderIndexCommand = ProviderIndex & ProviderIndexStep;

/** The location of a provider index. */
export interface ProviderIndex {
  readonly partition: number;
  /** The digest under which the index is stored. */
  readonly key: string;
}

/** The action on an index. `issuedAtMs` is the provider's time of the login or logout. */
export type ProviderIndexStep =
  /** Returns up to `count` adjacent sessions. `position`, in [0, 1), selects which. */
  | {
      readonly step: "sample";
      readonly issuedAtMs: number;
      readonly count: number;
      readonly position: number;
    }
  /** Adds a session, and retains the index for at least `keepMs`. */
  | {
      readonly step: "add";
      readonly issuedAtMs: number;
      readonly sessionId: string;
      readonly keepMs: number;
    }
  /**
   * Returns the sessions whose login is not later than the logout. It also records the logout for
   * `keepMs`, unless that is 0 or a later logout is recorded.
   */
  | { readonly step: "logout"; readonly issuedAtMs: number; readonly keepMs: number }
  /** Removes sessions. The list must not be empty. */
  | { readonly step: "remove"; readonly sessionIds: readonly string[] };

export interface ProviderIndexResult {
  /** True if, before the step, a logout at or after `issuedAtMs` was recorded. */
  readonly isLoggedOut: boolean;
  /** The number of sessions in the index after the step. */
  readonly size: number;
  /** The sessions that `sample` or `logout` returns, oldest login first. */
  readonly sessionIds: readonly string[];
}
