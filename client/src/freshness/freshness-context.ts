import type { Clock } from "../base/clock.js";
import type { SessionAuthorityError } from "../base/errors.js";
import type { SyncReply } from "../base/event.js";
import type { Logger } from "../base/logger.js";
import type { Randomness } from "../base/random.js";
import type { Changes } from "../cache/log-follower.js";
import type { ValidationCache } from "../cache/validation-cache.js";
import type { Transport, WatchCall } from "../transport/transport.js";
import type { FailureReport } from "./failure-report.js";

/** The numbers of Syncs, streams and resets so far, for `status` and metrics. */
export interface FreshnessCounters {
  syncs: number;
  syncFailures: number;
  streamsOpened: number;
  streamsEnded: number;
  resets: Record<string, number>;
}

/** The log that a stream or a Sync tells of, and the tenants that it covers. */
export type Source = Pick<SyncReply, "deploymentId" | "coverage">;

/** The parts and functions that the Sync loop and the stream loop share. */
export interface FreshnessContext {
  readonly transport: Transport;
  readonly cache: ValidationCache;
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly logger: Logger | undefined;
  readonly counters: FreshnessCounters;
  readonly failures: FailureReport;
  /** Builds the next request: this client's names, its position and its deployment. */
  watchCall(): WatchCall;
  /** Returns the staleness bound as it is known now, in ms. */
  boundMs(): number;
  /** Learns the bound of the deployment. */
  learnBound(maxStalenessMs: number): void;
  /** Returns false, and starts over, if deployment or tenants are not those of the position. */
  meetSource(source: Source): boolean;
  /** Starts over, because the authority does not accept the position. */
  startOver(cause: string): void;
  /** Hands the changes to followers and listeners. */
  report(changes: Changes): void;
}

/** True if the authority will never accept the position: asking again with it would never end. */
export function isPositionRefused(error: SessionAuthorityError): boolean {
  return error.reason === "wrong-deployment" || error.reason === "invalid-field";
}
