import { type Duration, Propagation } from "@coatcheck/proto";

import type { Clock } from "../../base/clock.ts";
import { millisToDuration } from "../../session/codec/convert.ts";
import type { Revision } from "../../session/revision.ts";
import type { Replication, Store } from "../../store/store.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";

/*
 * Computes how long a cache may still accept a revoked session.
 *
 * Once the store has a revocation, every validation that reaches the store rejects the session. A
 * cache may still accept it until its lease expires, at most `leaseMaxMs` later by the cache's
 * clock. That value is the largest staleness bound ever granted, as read by the revoking script.
 * The cache's clock and the authority's may each drift by 500 ppm.
 *
 * After a failover, the old Redis primary may not know that it was replaced, and may still serve an
 * authority instance on its side of a network partition. Until the old primary stops, that instance
 * sees no new revocations and keeps granting leases. `stalePrimaryWindowMs` accounts for this.
 */

/** The greatest clock-rate error of either side (ρ in docs/guarantees.md). */
const CLOCK_RATE_ERROR = 0.0005;

/** Returns how long a cache may still accept a revoked session, rounded up to whole ms. */
export function effectiveWithinMs(leaseMaxMs: number, stalePrimaryWindowMs: number): number {
  return Math.ceil(leaseMaxMs * (1 + 2 * CLOCK_RATE_ERROR) + stalePrimaryWindowMs);
}

/** Converts the time for a response. Returns undefined if the time is unbounded. */
export function toEffectiveWithin(ms: number): Duration | undefined {
  return ms === Infinity ? undefined : millisToDuration(Math.ceil(ms));
}

/*
 * Waits until a revocation has reached the propagation level that the caller requested, and reports
 * the level reached.
 *
 * - COMMITTED: the store has the revocation. This is already true when the wait begins.
 * - REPLICATED: every Redis replica that was online has it too, so a failover to one of them cannot
 *   lose it.
 * - EVERYWHERE: in addition, no cache can still accept the revoked sessions. The caches are not
 *   contacted. Leases expire, so waiting for that is enough even if a client is unreachable. If
 *   a replaced Redis primary could renew leases indefinitely, this level is never reached. The call
 *   still waits for the current leases, which is enough unless there was a failover (P-123).
 *
 * The revocation stays in effect whatever happens here, so a wait never fails. At the caller's
 * deadline, or when the server stops, it returns the level reached so far.
 */

interface CommittedRevocation {
  /** The revocation's revision in each partition that it affects. */
  readonly revisions: readonly Revision[];
  /** The largest staleness bound ever granted, in ms. */
  readonly leaseMaxMs: number;
}

/** The response fields that report how far a revocation has propagated. */
interface PropagationResult {
  readonly achieved: Propagation;
  /** Undefined if there is no bound, because a replaced Redis primary may keep serving calls. */
  readonly effectiveWithin: Duration | undefined;
}

interface PropagationOptions {
  readonly store: Pick<Store, "replicate" | "stalePrimaryWindowMs">;
  /** The clock used for call deadlines. */
  readonly clock: Clock;
  /** The maximum number of waiting calls. Further calls return at once with the current level. */
  readonly waitingMax: number;
}

/** The longest single wait for Redis replicas, in ms, even if the call's deadline is later. */
const REPLICATION_WAIT_MAX_MS = 10_000;

/** The time reserved for the response to reach the caller before its deadline, in ms. */
const RESPONSE_MS = 100;

/**
 * The largest share of a call's remaining time for one wait for Redis replicas. A missing replica
 * uses up the whole wait, and on a busy machine the response can take longer than `RESPONSE_MS`.
 */
const REPLICATION_SHARE = 0.95;

/** Makes revoking calls wait for the propagation level that they requested. */
export class PropagationWaiter {
  /** Counts the calls that requested more than COMMITTED, by whether they reached that level. */
  readonly results = { reached: 0, short: 0 };
  readonly #options: PropagationOptions;
  readonly #endListeners = new Set<() => void>();
  #hasEnded = false;

  constructor(options: PropagationOptions) {
    this.#options = options;
  }

  /** Ends all current waits and makes future ones return immediately. */
  end(): void {
    this.#hasEnded = true;
    for (const end of this.#endListeners) end();
  }

  /** Waits until a revocation reaches `stage`, the deadline is near or the server stops. */
  async waitFor(
    stage: Propagation,
    { revisions, leaseMaxMs }: CommittedRevocation,
    call: Pick<AdmittedCall, "leave" | "leftMs">,
  ): Promise<PropagationResult> {
    const { store, clock, waitingMax } = this.#options;
    const leftMs = call.leftMs() - RESPONSE_MS;
    let waitedMs = 0;
    let replication: Replication = "pending";
    const stalePrimaryWindowMs = store.stalePrimaryWindowMs();
    function effectiveInMs(): number {
      // A bound that appears or shrinks during the wait does not cover the time before.
      const longestMs = Math.max(stalePrimaryWindowMs, store.stalePrimaryWindowMs());
      return Math.max(0, effectiveWithinMs(leaseMaxMs, longestMs) - waitedMs);
    }
    const isRequested = stage > Propagation.COMMITTED && leftMs > 0;
    if (isRequested && this.#endListeners.size < waitingMax && !this.#hasEnded) {
      // A call that only waits should not count towards the in-flight limit.
      call.leave();
      const committedAtMs = clock.monotonicMs();
      const pauseMs =
        stalePrimaryWindowMs === Infinity ? effectiveWithinMs(leaseMaxMs, 0) : effectiveInMs();
      const confirm = async (): Promise<void> => {
        const withinMs = leftMs - (clock.monotonicMs() - committedAtMs);
        const requestedMs = Math.min(withinMs, leftMs * REPLICATION_SHARE, REPLICATION_WAIT_MAX_MS);
        replication = await this.#replicate(revisions, requestedMs);
      };
      await this.#untilEnd(async () => {
        if (stage !== Propagation.EVERYWHERE) {
          await confirm();
          return;
        }
        await Promise.all([confirm(), this.#pause(Math.min(leftMs, pauseMs))]);
        if (pauseMs > leftMs || replication === "pending") return;
        // Confirm again: a failover during the pause may have let caches renew their leases from a
        // new primary that lacks the revocation.
        replication = "pending";
        await confirm();
      });
      waitedMs = clock.monotonicMs() - committedAtMs;
    }
    const effectiveMs = effectiveInMs();
    const reached = achieved(stage, replication, effectiveMs);
    if (stage > Propagation.COMMITTED) this.results[reached < stage ? "short" : "reached"] += 1;
    return {
      achieved: reached,
      effectiveWithin: toEffectiveWithin(effectiveMs),
    };
  }

  /** Ends after `withinMs` even if the store still waits for a reply from Redis. */
  async #replicate(revisions: readonly Revision[], withinMs: number): Promise<Replication> {
    const { store, clock } = this.#options;
    return await new Promise((resolve, reject) => {
      const timer = clock.setTimer(Math.max(0, withinMs), () => {
        resolve("pending");
      });
      store
        .replicate(revisions, withinMs)
        .finally(() => {
          timer.cancel();
        })
        .then(resolve, reject);
    });
  }

  /** Waits until `work` settles or `end` is called. */
  async #untilEnd(work: () => Promise<void>): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#endListeners.add(resolve);
      work()
        .finally(() => {
          this.#endListeners.delete(resolve);
        })
        .then(resolve, resolve);
    });
  }

  /** Waits at least `forMs`. It adds 1 ms because a timer can fire up to 1 ms early. */
  async #pause(forMs: number): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#options.clock.setTimer(Math.ceil(forMs) + 1, resolve);
    });
  }
}

/** Returns the propagation level that was reached, which never exceeds the requested one. */
function achieved(
  stage: Propagation,
  replication: Replication,
  effectiveInMs: number,
): Propagation {
  // If Redis has no replicas, a failover cannot lose the revocation, so it counts as confirmed.
  if (stage === Propagation.EVERYWHERE && effectiveInMs === 0 && replication !== "pending") {
    return Propagation.EVERYWHERE;
  }
  return replication === "replicated" ? Propagation.REPLICATED : Propagation.COMMITTED;
}
