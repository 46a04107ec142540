import { type Duration, Propagation } from "@coatcheck/proto";

import type { Clock } from "../../base/clock.js";
import type { Revision } from "../../session/revision.js";
import type { Replication } from "../../store/replication.js";
import type { Store } from "../../store/store.js";
import { effectiveWithinMs, toEffectiveWithin } from "../wire/effective-within.js";
import type { CallContext } from "./call-context.js";

/*
 * Waits until a revocation has gone as far as its caller asked, and says how far it went.
 *
 * - COMMITTED: the store has it, which is so before anything here begins.
 * - REPLICATED: every replica of the store that was online has it too, so that none of them can
 *   take over without it.
 * - EVERYWHERE: and no cache can still accept what it ended. Nobody is asked for that: leases
 *   are bounded in time, so waiting for their end is enough, whoever cannot be reached.
 *
 * The revocation holds whatever happens here. So a wait ends with an answer and never with an
 * error: at the caller's deadline, and where the server stops, with what was reached by then.
 */

/** A revocation that the store has. */
interface Committed {
  /** Its place in each partition that it is in. */
  readonly revisions: readonly Revision[];
  /** The largest staleness bound ever granted, in ms. */
  readonly leaseMaxMs: number;
}

/** The part of a response that says how far a revocation has gone. */
interface Reached {
  readonly achieved: Propagation;
  /** Undefined: nothing bounds it, because a primary that was replaced may go on answering. */
  readonly effectiveWithin: Duration | undefined;
}

/** The parts that the waits need. */
interface PropagationOptions {
  readonly store: Pick<Store, "replicate" | "replacedForMs">;
  /** The clock that deadlines of calls are counted by. */
  readonly clock: Clock;
  /** The most calls that wait at once. One more is told at once how far it has come. */
  readonly waitingMax: number;
}

/** The longest wait for replicas of the store where the caller gave no deadline, in ms. */
const REPLICATION_WAIT_MAX_MS = 10_000;

/** The time that an answer has to travel before the caller's deadline, in ms. */
const ANSWER_MS = 100;

/** The waits of revocations. */
export class RevocationWaits {
  /** The calls that asked for more than COMMITTED, by whether they got it. */
  readonly results = { reached: 0, short: 0 };
  readonly #options: PropagationOptions;
  readonly #ends = new Set<() => void>();
  #hasEnded = false;

  constructor(options: PropagationOptions) {
    this.#options = options;
  }

  /** Has every wait answer now, and those that come. */
  end(): void {
    this.#hasEnded = true;
    for (const end of this.#ends) end();
  }

  /** Waits until a revocation has reached a stage, or nobody can wait any longer. */
  async reach(
    stage: Propagation,
    { revisions, leaseMaxMs }: Committed,
    context: Pick<CallContext, "leave" | "leftMs">,
  ): Promise<Reached> {
    const { store, clock, waitingMax } = this.#options;
    const leftMs = context.leftMs() - ANSWER_MS;
    let waitedMs = 0;
    let replication: Replication = "pending";
    function goneInMs(): number {
      return Math.max(0, effectiveWithinMs(leaseMaxMs, store.replacedForMs()) - waitedMs);
    }
    const isAsked = stage > Propagation.COMMITTED && leftMs > 0;
    if (isAsked && this.#ends.size < waitingMax && !this.#hasEnded) {
      // Others need its place more than a call that only waits.
      context.leave();
      const committedAtMs = clock.monotonicMs();
      const pauseMs = stage === Propagation.EVERYWHERE ? goneInMs() : Infinity;
      async function confirm(): Promise<void> {
        const withinMs = leftMs - (clock.monotonicMs() - committedAtMs);
        const askedMs = Math.min(withinMs, REPLICATION_WAIT_MAX_MS);
        replication = await store.replicate(revisions, askedMs);
      }
      await this.#untilEnd(async () => {
        if (pauseMs === Infinity) {
          await confirm();
          return;
        }
        await Promise.all([confirm(), this.#pause(Math.min(leftMs, pauseMs))]);
        if (pauseMs > leftMs || replication === "pending") return;
        // Another Redis may have taken over meanwhile, and caches have asked it.
        replication = "pending";
        await confirm();
      });
      waitedMs = clock.monotonicMs() - committedAtMs;
    }
    const goneMs = goneInMs();
    const reached = achieved(stage, replication, goneMs);
    if (stage > Propagation.COMMITTED) this.results[reached < stage ? "short" : "reached"] += 1;
    return {
      achieved: reached,
      effectiveWithin: toEffectiveWithin(goneMs),
    };
  }

  /** Waits for the work, or until every wait has to end. */
  async #untilEnd(work: () => Promise<void>): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#ends.add(resolve);
      work()
        .finally(() => {
          this.#ends.delete(resolve);
        })
        .then(resolve, resolve);
    });
  }

  /** Waits no less than that: a timer counts whole ms, and may run up to one early. */
  async #pause(forMs: number): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#options.clock.setTimer(Math.ceil(forMs) + 1, resolve);
    });
  }
}

/** Returns the stage that was reached, never more than was asked for. */
function achieved(stage: Propagation, replication: Replication, goneInMs: number): Propagation {
  // Without replicas nobody can take over without it.
  if (stage === Propagation.EVERYWHERE && goneInMs === 0 && replication !== "pending") {
    return Propagation.EVERYWHERE;
  }
  return replication === "replicated" ? Propagation.REPLICATED : Propagation.COMMITTED;
}
