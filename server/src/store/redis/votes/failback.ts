import type { Clock } from "../../../base/clock.ts";
import type { Log } from "../../../base/log.ts";
import { type Tally, VOTE_INTERVAL_MS, VOTE_WINDOW_MS } from "../connection/vote-proofs.ts";

/** A failback waits this long, in ms, so that instances that do not vote can replay first. */
const REPLAY_WAIT_MS = VOTE_WINDOW_MS + VOTE_INTERVAL_MS;

/** The wait without a newer epoch, in ms, in which a misrouting endpoint may correct itself. */
const UNCONFIRMED_WAIT_MS = 60_000;

/** The interval at which a working primary's epoch is read again, in ms. */
const EPOCH_INTERVAL_MS = 60_000;

export interface FailbackOptions {
  /** Returns the epoch in which the Sentinels or the cluster name this primary, if they do. */
  readonly readEpoch: (partition: number) => Promise<number | undefined>;
  /** True if a failback needs no newer epoch. */
  readonly allowsFailback?: boolean | undefined;
  readonly clock: Clock;
  readonly log: Log;
}

/** The latest result of a vote in one partition. */
interface Observation {
  readonly tally: Tally;
  readonly atMs: number;
  /** Since when the primary has been superseded without interruption, or Infinity. */
  readonly sinceMs: number;
  /** An epoch counts only for the generation and election in which it was requested. */
  readonly reading: { readonly firstAtMs: number; dueAtMs: number; epoch?: number | undefined };
}

/** Decides if a voter consents to electing a superseded primary again (P-145). */
export class Failback {
  readonly #options: FailbackOptions;
  readonly #observations = new Map<number, Observation>();
  #loggedAtMs = -Infinity;

  constructor(options: FailbackOptions) {
    this.#options = options;
  }

  /** `knownEpoch` is that of the last primary that this voter voted for. */
  consents(partition: number, generation: number, knownEpoch: number): boolean {
    const seen = this.#recent(partition);
    if (seen?.tally.generation !== generation) return false;
    const waitedMs = seen.atMs - seen.sinceMs;
    if (this.#options.allowsFailback === true && waitedMs >= UNCONFIRMED_WAIT_MS) return true;
    // A voter that missed the failover has no epoch to compare with.
    const lowestEpoch = seen.tally.status === "SUPERSEDED" ? knownEpoch + 1 : 0;
    return waitedMs >= REPLAY_WAIT_MS && (seen.reading.epoch ?? -1) >= lowestEpoch;
  }

  /** Returns the primary's epoch, if it was read after a vote in this generation. */
  epochIn(partition: number, generation: number): number | undefined {
    const seen = this.#recent(partition);
    return seen?.tally.generation === generation ? seen.reading.epoch : undefined;
  }

  /** Records the result of a vote, and reads the epoch in the background if that is due. */
  record(partition: number, tally: Tally): void {
    const { clock, readEpoch } = this.#options;
    const [seen, atMs] = [this.#recent(partition), clock.monotonicMs()];
    const isSuperseded = tally.failback !== "";
    const before = seen?.tally.generation === tally.generation ? seen : undefined;
    const isSame =
      before?.tally.elected === tally.elected && before.tally.failback === tally.failback;
    const reading: Observation["reading"] = isSame
      ? before.reading
      : { firstAtMs: atMs, dueAtMs: atMs };
    const sinceMs = isSuperseded ? Math.min(seen?.sinceMs ?? atMs, atMs) : Infinity;
    this.#observations.set(partition, { tally, atMs, sinceMs, reading });
    const isElected = !isSuperseded && tally.elected > (before?.tally.elected ?? 0);
    const { majorityAtMs } = before?.tally ?? tally;
    if (isElected && majorityAtMs > 0) this.#logLoss(majorityAtMs);
    if (atMs < reading.dueAtMs) return;
    reading.dueAtMs = Infinity;
    readEpoch(partition)
      .then((epoch) => {
        // The Sentinels may need seconds to agree, or permissions may hide the epoch for good.
        const pauseMs =
          epoch === undefined ? atMs - reading.firstAtMs + VOTE_INTERVAL_MS : Infinity;
        reading.dueAtMs =
          atMs + Math.min(pauseMs, isSuperseded ? VOTE_INTERVAL_MS : EPOCH_INTERVAL_MS);
        reading.epoch = epoch;
      })
      .catch(() => {
        reading.dueAtMs = atMs + VOTE_INTERVAL_MS;
      });
  }

  #recent(partition: number): Observation | undefined {
    const seen = this.#observations.get(partition);
    const ageMs = this.#options.clock.monotonicMs() - (seen?.atMs ?? -Infinity);
    return ageMs <= VOTE_WINDOW_MS ? seen : undefined;
  }

  /** Logs one line for all partitions. */
  #logLoss(dataUntilMs: number): void {
    const { clock, log } = this.#options;
    if (clock.monotonicMs() - this.#loggedAtMs < REPLAY_WAIT_MS) return;
    this.#loggedAtMs = clock.monotonicMs();
    log.warn(
      { dataUntil: new Date(dataUntilMs).toISOString() },
      "The voters have elected a primary with data from before the last failover, and have " +
        "replayed their revocations. Logins, updates and audit entries after the time in the " +
        "field 'dataUntil' are lost. Repeat every erasure since then",
    );
  }
}
