import type { Episode } from "../faults/fault.ts";
import type { HistoryRecord } from "../history.ts";
import { Lifetimes } from "./lifetimes.ts";

interface LateAccept {
  readonly ticket: string;
  readonly endedMs: number;
  readonly atMs: number;
}

export interface Evidence {
  /** In chronological order. */
  readonly history: readonly HistoryRecord[];
  readonly episodes: readonly Episode[];
  readonly lifetimes: Lifetimes;
  /** The staleness bound L plus the allowed clock drift. */
  readonly boundMs: number;
  /** The times at which tokens were invalidated, except invalidations that Redis may have lost. */
  readonly trials: readonly number[];
  /** True if a write was acknowledged during or just before a fault that loses data. */
  readonly mayBeLost: (answeredMs: number) => boolean;
  /**
   * How far an acceptance may exceed the bound for a single Redis. docs/guarantees.md gives the
   * bound for each topology. It is 0 if the fault cannot have lost the invalidation, and after
   * recovery.
   */
  readonly graceMs: (accept: LateAccept) => number;
  /**
   * How long after its deadline a session may expire. It is 0 unless Redis's clock was set back.
   * The authority instances then advance the store's time, which lags by their response latency and
   * stops while no instance runs.
   */
  readonly expiryLagMs: (atMs: number) => number;
}

export type Bounds = { readonly maxStalenessMs: number } & (
  | {
      /** `min-replicas-max-lag` of Redis. */
      readonly maxLagMs: number;
    }
  | { readonly voteWindowMs: number }
);

/** The clock drift that the guarantee allows. */
export const CLOCK_DRIFT = 500e-6;
/** Added to the replication lag if the primary may have been replaced. */
const FAILOVER_MARGIN_MS = 2_000;
/** How often a log read stores the time that the authority instances advance. */
const TIME_STORE_INTERVAL_MS = 1_000;
/** The latest writes that a Redis may lose with `appendfsync everysec`, in ms. */
const UNSYNCED_MS = 2_000;

export function gatherEvidence(
  history: readonly HistoryRecord[],
  episodes: readonly Episode[],
  bounds: Bounds,
): Evidence {
  const { maxStalenessMs } = bounds;
  const stalePrimaryMs =
    "voteWindowMs" in bounds ? bounds.voteWindowMs : bounds.maxLagMs + FAILOVER_MARGIN_MS;
  const lifetimes = new Lifetimes(history);
  const lossy = episodes.filter(({ fault }) => fault.loses !== undefined);
  const setBackMs = episodes.find(({ fault }) => fault.expires === true)?.endedMs ?? Infinity;
  function lossesOf(answeredMs: number): readonly Episode[] {
    return lossy.filter(
      ({ beganMs, wellMs }) => answeredMs >= beganMs - UNSYNCED_MS && answeredMs <= wellMs,
    );
  }
  function mayBeLost(answeredMs: number): boolean {
    return lossesOf(answeredMs).length > 0;
  }
  return {
    history,
    episodes,
    lifetimes,
    boundMs: maxStalenessMs * (1 + CLOCK_DRIFT),
    trials: lifetimes.ends.filter((endedMs) => !mayBeLost(endedMs)),
    mayBeLost,
    graceMs: ({ ticket, endedMs, atMs }) => {
      const episode = lossesOf(endedMs).find(
        ({ beganMs, wellMs }) => atMs >= beganMs && atMs <= wellMs + maxStalenessMs,
      );
      if (episode === undefined) return 0;
      const survivesFailover =
        episode.fault.loses === "unreplicated" && lifetimes.isReplicated(ticket);
      return survivesFailover ? stalePrimaryMs : Infinity;
    },
    expiryLagMs: (atMs) => {
      if (atMs <= setBackMs) return 0;
      const stops = episodes.filter(
        ({ fault, beganMs }) => fault.stopsTime === true && beganMs > setBackMs && beganMs < atMs,
      );
      return stops.reduce(
        (sum, { beganMs, wellMs }) => sum + wellMs - beganMs,
        TIME_STORE_INTERVAL_MS,
      );
    },
  };
}
