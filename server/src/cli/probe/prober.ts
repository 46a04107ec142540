import { setTimeout as sleep } from "node:timers/promises";

import { machineNowMs } from "../../base/machine-clock.js";
import { GrantedBound } from "./granted-bound.js";
import { inTurn } from "./in-turn.js";
import { InstanceProcess, type Unknown } from "./instance-process.js";
import { Issuer, type IssuerOptions } from "./issuer.js";
import type { Held } from "./messages.js";
import { judgeRound, measure, type Measurement, type Revocation, type Round } from "./round.js";

/*
 * Measures the promise in the deployment that it is made for. Each round creates a session, has
 * every instance of the SDK hold it in memory, revokes it, and asks each when its memory last
 * accepted it. Who revokes is none of the instances, so all of them have to hear of it.
 */

/** The options of a prober. Instances take the addresses in turn. */
export interface ProberOptions extends IssuerOptions {
  readonly instances: number;
  /** The time from the start of a round to that of the next, in ms. */
  readonly intervalMs: number;
  /** The time after which no round begins, in ms. One that has begun is finished: the bad ones are slow. */
  readonly durationMs: number;
  /** The bound to hold the caches to, in ms; undefined: the one that the authority tells. */
  readonly maxStalenessMs: number | undefined;
}

/** The time for which a cache is looked at after a revocation, in bounds: how much too late counts. */
const BOUNDS_LOOKED_AT = 2;

/** Measures one round after the other until it is stopped. Then it ends what it has left behind. */
export async function* probe(options: ProberOptions, stop: AbortSignal): AsyncGenerator<Round> {
  const prober = new Prober(options);
  function endInstances(): void {
    prober.endInstances();
  }
  function isStopped(): boolean {
    return stop.aborted;
  }
  const endMs = machineNowMs() + options.durationMs;
  stop.addEventListener("abort", endInstances);
  try {
    for (let round = 0; !isStopped(); round += 1) {
      const startedAtMs = machineNowMs();
      const measured = await prober.measureRound(round);
      if (isStopped()) return;
      yield measured;
      const pauseMs = Math.max(0, startedAtMs + options.intervalMs - machineNowMs());
      if (machineNowMs() + pauseMs >= endMs) return;
      await sleep(pauseMs, undefined, { signal: stop }).catch(() => undefined);
    }
  } finally {
    stop.removeEventListener("abort", endInstances);
    await prober.close();
  }
}

class Prober {
  readonly #options: ProberOptions;
  readonly #issuer: Issuer;
  readonly #instances: readonly InstanceProcess[];
  readonly #granted = new GrantedBound();
  #boundMs: number | undefined;

  constructor(options: ProberOptions) {
    const { services, instances, maxStalenessMs } = options;
    this.#options = options;
    this.#boundMs = maxStalenessMs;
    this.#issuer = new Issuer(options);
    this.#instances = Array.from({ length: instances }, (_, index) => {
      return new InstanceProcess(inTurn(services, index));
    });
  }

  async measureRound(round: number): Promise<Round> {
    const session = await this.#issuer.create(round);
    if ("why" in session) {
      const { target } = inTurn(this.#options.services, round);
      return judgeRound([{ target, ...session }], this.#boundMs);
    }
    const held = await Promise.all(this.#instances.map((instance) => instance.hold(session.token)));
    // Also where nobody holds it: no session outlives its round.
    const revocation = await session.revoke();
    const lookMs = this.#learnBound(held);
    const results = this.#instances.map(async (instance, index) => {
      const own = inTurn(held, index);
      const result = "why" in own ? own : await seen(instance, revocation, lookMs);
      return { target: instance.target, ...result };
    });
    return judgeRound(await Promise.all(results), this.#boundMs);
  }

  /** Ends the instances, whatever they are doing. */
  endInstances(): void {
    for (const instance of this.#instances) instance.close();
  }

  async close(): Promise<void> {
    this.endInstances();
    await this.#issuer.close();
  }

  /** Learns the bound from those who were told, and returns for how long to look. */
  #learnBound(held: readonly (Held | Unknown)[]): number {
    const grantedMs = Math.max(0, ...held.map((one) => ("why" in one ? 0 : one.boundMs)));
    if (grantedMs > 0) {
      this.#boundMs =
        this.#options.maxStalenessMs ?? this.#granted.record(grantedMs, machineNowMs());
    }
    return BOUNDS_LOOKED_AT * Math.max(grantedMs, this.#boundMs ?? 0);
  }
}

/** Tells how long an instance accepted after a revocation. */
async function seen(
  instance: InstanceProcess,
  revocation: Revocation | Unknown,
  lookMs: number,
): Promise<Measurement | Unknown> {
  if ("why" in revocation) return revocation;
  const sighting = await instance.release(lookMs);
  return "why" in sighting ? sighting : measure(sighting, revocation);
}
