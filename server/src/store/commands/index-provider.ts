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

/** The result of a step. */
export interface ProviderIndexResult {
  /** True if, before the step, a logout at or after `issuedAtMs` was recorded. */
  readonly isLoggedOut: boolean;
  /** The number of sessions in the index after the step. */
  readonly size: number;
  /** The sessions that `sample` or `logout` returns, oldest login first. */
  readonly sessionIds: readonly string[];
}
