import type { Episode } from "../faults/fault.js";
import type { Recorded } from "../history.js";
import { Lives } from "./lifetimes.js";

/** A token that was accepted after its end. */
interface LateAccept {
  readonly ticket: string;
  readonly endedMs: number;
  readonly atMs: number;
}

/** The evidence that the checks look at. */
export interface Evidence {
  /** In the order of the instants. */
  readonly history: readonly Recorded[];
  readonly episodes: readonly Episode[];
  readonly lives: Lives;
  /** The staleness bound L with the error that a clock's rate may have, in ms. */
  readonly boundMs: number;
  /** The instants at which tokens ended, but for those whose end Redis may have lost. */
  readonly trials: readonly number[];
  /**
   * Tells if Redis may have lost what was answered at an instant, because a fault that loses data
   * came right after it, or was there.
   */
  readonly mayBeLost: (answeredMs: number) => boolean;
  /**
   * Returns how much longer than promised for one Redis a token may be accepted, in ms.
   * docs/guarantees.md has the bound for each way in which Redis is set up. It is 0 for every end that
   * the fault cannot have lost, and for every other one again once all was well.
   */
  readonly graceMs: (accept: LateAccept) => number;
  /**
   * Returns how much later than at its deadline a session may end, in ms. That is 0, but where the
   * clock of Redis was set back: then the replicas carry the time on, each is behind by what its
   * answers took to arrive, and it stands still while none of them runs.
   */
  readonly carriedMs: (atMs: number) => number;
}

/** The staleness bounds of a site, in ms. */
interface Bounds {
  /** L. */
  readonly maxStalenessMs: number;
  /** `min-replicas-max-lag` of Redis. */
  readonly maxLagMs: number;
}

/** The error of a clock's rate that the promise allows. */
const RATE_ERROR = 500e-6;
/** The time that is added to the lag where a primary may have been replaced, in ms. */
const DEPOSED_MS = 2_000;
/** The age at which a pull stores the time that the replicas carry, in ms. */
const STORED_MS = 1_000;
/** The latest writes that a Redis may lose with `appendfsync everysec`, in ms. */
const UNSYNCED_MS = 2_000;

/** Gathers the evidence of a run. */
export function gatherEvidence(
  history: readonly Recorded[],
  episodes: readonly Episode[],
  { maxStalenessMs, maxLagMs }: Bounds,
): Evidence {
  const lives = new Lives(history);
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
    lives,
    boundMs: maxStalenessMs * (1 + RATE_ERROR),
    trials: lives.ends.filter((endedMs) => !mayBeLost(endedMs)),
    mayBeLost,
    graceMs: ({ ticket, endedMs, atMs }) => {
      const episode = lossesOf(endedMs).find(
        ({ beganMs, wellMs }) => atMs >= beganMs && atMs <= wellMs + maxStalenessMs,
      );
      if (episode === undefined) return 0;
      const isKept = episode.fault.loses === "unreplicated" && lives.isReplicated(ticket);
      return isKept ? maxLagMs + DEPOSED_MS : Infinity;
    },
    carriedMs: (atMs) => {
      if (atMs <= setBackMs) return 0;
      const stops = episodes.filter(
        ({ fault, beganMs }) => fault.stopsTime === true && beganMs > setBackMs && beganMs < atMs,
      );
      return stops.reduce((sum, { beganMs, wellMs }) => sum + wellMs - beganMs, STORED_MS);
    },
  };
}
