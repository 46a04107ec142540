import { type Clock, systemClock } from "../base/clock.ts";
import type { Session } from "../base/session.ts";
import { callback, integer, name, signal, withMethods } from "../options/option-validators.ts";
import { readArgument, readOptions, type Schema } from "../options/read-options.ts";
import type { TenantSessions } from "../session-client.ts";
import { RefreshAttempt, within } from "./refresh-attempt.ts";

/** The options of {@link tokenRefresher}. */
export interface TokenRefresherOptions {
  /** Whether the tokens in a session's current private attributes need a refresh. */
  readonly isDue: (secrets: ReadonlyMap<string, string>) => boolean;
  /**
   * Redeems the refresh token, and returns the private attributes to store. An attribute that is
   * omitted or `undefined` keeps its value.
   */
  readonly refresh: (
    secrets: ReadonlyMap<string, string>,
    session: Session,
  ) => Promise<Readonly<Record<string, string | undefined>>>;
  /** How long a silent holder keeps the lease, from 1,000 to 30,000 ms. Defaults to 5,000. */
  readonly leaseMs?: number;
  /** The lease's private attribute, and its heartbeat's prefix. Defaults to `coatcheck/refresh`. */
  readonly leaseKey?: string;
  /** The source of time and timers, for tests. */
  readonly clock?: Clock;
}

/** The options of one call of a {@link TokenRefresher}. */
export interface RefreshCallOptions {
  /** Replaces the refresher's `isDue`, for example after an API has rejected an access token. */
  readonly isDue?: TokenRefresherOptions["isDue"];
  /** How long to wait for a refresh, from 1 to 60,000 ms. Defaults to 15,000. */
  readonly waitMs?: number;
  /** Ends this call's wait. The refresh continues, so that its result is not lost. */
  readonly signal?: AbortSignal;
}

/**
 * Returns the private attributes of a live session, after refreshing them if they are due. Rejects
 * with the error that `refresh` threw in this process, or with a `SessionAuthorityError`.
 */
export type TokenRefresher = (
  sessionId: string,
  options?: RefreshCallOptions,
) => Promise<ReadonlyMap<string, string>>;

const OPTIONS: Schema<TokenRefresherOptions> = {
  isDue: callback(),
  refresh: callback(),
  leaseMs: integer(1_000, 30_000),
  leaseKey: name,
  clock: withMethods<Clock>("a Clock", ["monotonicMs", "setTimer"]),
};

const CALL: Schema<RefreshCallOptions> = { isDue: callback(), waitMs: integer(1, 60_000), signal };

/**
 * Creates a function that lets one process refresh a session's upstream tokens while the others
 * wait for its result. The client needs the roles `issuer` and `private-reader`. Throws an
 * `InvalidArgumentError` for a missing or invalid option.
 */
export function tokenRefresher(
  sessions: Pick<TenantSessions, "get" | "getPrivate" | "update" | "list">,
  given: TokenRefresherOptions,
): TokenRefresher {
  const client = withMethods("a client with get, getPrivate, update and list", [
    "get",
    "getPrivate",
    "update",
    "list",
  ]);
  readArgument(sessions, "sessions", client);
  const options = readOptions(given, OPTIONS);
  const { leaseMs = 5_000, leaseKey = "coatcheck/refresh", clock = systemClock } = options;
  const defaultIsDue = OPTIONS.isDue(options.isDue, "isDue");
  const refresh = OPTIONS.refresh(options.refresh, "refresh");
  const attempts = new Map<string, Promise<ReadonlyMap<string, string>>>();

  return async (sessionId, call = {}) => {
    const { isDue = defaultIsDue, waitMs = 15_000, ...cancel } = readOptions(call, CALL);
    const attempt = new RefreshAttempt({ sessions, sessionId, refresh, leaseMs, leaseKey, clock });
    const first = await attempt.read(cancel);
    if (!isDue(first.secrets)) return first.secrets;
    const shared =
      attempts.get(sessionId) ??
      attempt.run(first, isDue).finally(() => attempts.delete(sessionId));
    attempts.set(sessionId, shared);
    return new Map(await within(shared, { clock, waitMs, ...cancel }));
  };
}
