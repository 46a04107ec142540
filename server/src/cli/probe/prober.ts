import { setTimeout as sleep } from "node:timers/promises";

import { machineNowMs } from "../../base/clock.js";
import { InstanceProcess, type Unknown } from "./instance-process.js";
import { Issuer, type IssuerOptions } from "./issuer.js";
import type { Held } from "./messages.js";
import {
  GrantedBound,
  inTurn,
  judgeRound,
  measure,
  type Measurement,
  type Revocation,
  type Round,
} from "./round.js";

/*
 * Measures the revocation guarantee in a live deployment. Each round creates a session, has every
 * SDK process cache it, revokes it, and asks each process when its cache last accepted it. A
 * separate client revokes the session, so every process has to learn of it from the authority.
 */

/** The options of a prober. The SDK processes are assigned to the targets round-robin. */
export interface ProberOptions extends IssuerOptions {
  readonly instances: number;
  /** The time from the start of a round to that of the next, in ms. */
  readonly intervalMs: number;
  /**
   * The time after which no new round starts, in ms. A running round is finished, because slow
   * rounds are the ones that exceed the bound.
   */
  readonly durationMs: number;
  /** The staleness bound to check against, in ms. If undefined, the authority's bound is used. */
  readonly maxStalenessMs: number | undefined;
}

/**
 * How long to poll after a revocation, as a multiple of the bound, to measure the size of a
 * violation.
 */
const BOUNDS_LOOKED_AT = 2;

/** Yields measured rounds until it is stopped, and then revokes any leftover sessions. */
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
    // Revoke the session even if no process cached it, so that it does not outlive its round.
    const revocation = await session.revoke();
    const lookMs = this.#learnBound(held);
    const results = this.#instances.map(async (instance, index) => {
      const own = inTurn(held, index);
      const result = "why" in own ? own : await seen(instance, revocation, lookMs);
      return { target: instance.target, ...result };
    });
    return judgeRound(await Promise.all(results), this.#boundMs);
  }

  /** Kills the SDK processes, even in the middle of a round. */
  endInstances(): void {
    for (const instance of this.#instances) instance.close();
  }

  async close(): Promise<void> {
    this.endInstances();
    await this.#issuer.close();
  }

  /** Updates the bound from the SDK processes' responses, and returns how long to poll, in ms. */
  #learnBound(held: readonly (Held | Unknown)[]): number {
    const grantedMs = Math.max(0, ...held.map((one) => ("why" in one ? 0 : one.boundMs)));
    if (grantedMs > 0) {
      this.#boundMs =
        this.#options.maxStalenessMs ?? this.#granted.record(grantedMs, machineNowMs());
    }
    return BOUNDS_LOOKED_AT * Math.max(grantedMs, this.#boundMs ?? 0);
  }
}

/** Measures how long an SDK process kept accepting the session after its revocation. */
async function seen(
  instance: InstanceProcess,
  revocation: Revocation | Unknown,
  lookMs: number,
): Promise<Measurement | Unknown> {
  if ("why" in revocation) return revocation;
  const sighting = await instance.release(lookMs);
  return "why" in sighting ? sighting : measure(sighting, revocation);
}
