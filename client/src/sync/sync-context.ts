import type { Clock } from "../base/clock.ts";
import type { SessionAuthorityError } from "../base/errors.ts";
import type { SyncReply } from "../base/event.ts";
import type { Logger } from "../base/logger.ts";
import type { Randomness } from "../base/random.ts";
import type { LogChanges } from "../cache/log-follower.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import type { Transport, WatchCall } from "../transport/transport.ts";
import type { FailureTracker } from "./failure-tracker.ts";

/** The numbers of Syncs, streams and resets so far, for `status` and metrics. */
export interface SyncCounters {
  syncs: number;
  syncFailures: number;
  streamsOpened: number;
  streamsEnded: number;
  resets: Record<string, number>;
}

/** The deployment that a stream or Sync response comes from, and the tenants that it covers. */
export type LogSource = Pick<SyncReply, "deploymentId" | "coverage">;

/** The dependencies and callbacks that the Sync loop and the stream loop share. */
export interface SyncContext {
  readonly transport: Transport;
  readonly cache: ValidationCache;
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly logger: Logger | undefined;
  readonly counters: SyncCounters;
  readonly failures: FailureTracker;
  /** Builds the next request from this client's identity, log position and deployment id. */
  watchCall(): WatchCall;
  /** Returns the current staleness bound, in ms. */
  boundMs(): number;
  /** Records the staleness bound that the authority reported. */
  updateBound(maxStalenessMs: number): void;
  /**
   * Checks that a response has the same deployment and tenants as the position. If not, starts over
   * and returns false.
   */
  checkSource(source: LogSource): boolean;
  /** Clears the cache and the log position, because the authority does not accept the position. */
  startOver(cause: string): void;
  /** Passes log events and partition resets on to followers and listeners. */
  report(changes: LogChanges): void;
}

/**
 * True if the authority will never accept the client's log position, so retrying with it is
 * pointless.
 */
export function isPositionRefused(error: SessionAuthorityError): boolean {
  return error.reason === "wrong-deployment" || error.reason === "invalid-field";
}
