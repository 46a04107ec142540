import { setTimeout as sleep } from "node:timers/promises";

import { machineNowMs } from "../../base/clock.ts";
import { SdkProcess, type StepFailure } from "./instance-process.ts";
import { Issuer, type IssuerOptions } from "./issuer.ts";
import type { HoldResponse } from "./messages.ts";
import {
  evaluateRound,
  GrantedBound,
  measure,
  type Measurement,
  type RevocationTimes,
  type Round,
  roundRobin,
} from "./round.ts";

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
const POLL_BOUND_MULTIPLE = 2;

/** Yields measured rounds until it is stopped, and then revokes any leftover sessions. */
export async function* probe(options: ProberOptions, stop: AbortSignal): AsyncGenerator<Round> {
  const prober = new Prober(options);
  function killProcesses(): void {
    prober.killProcesses();
  }
  function isStopped(): boolean {
    return stop.aborted;
  }
  const endMs = machineNowMs() + options.durationMs;
  stop.addEventListener("abort", killProcesses);
  try {
    for (let round = 0; !isStopped(); round += 1) {
      const startedAtMs = machineNowMs();
      const result = await prober.measureRound(round);
      if (isStopped()) return;
      yield result;
      const pauseMs = Math.max(0, startedAtMs + options.intervalMs - machineNowMs());
      if (machineNowMs() + pauseMs >= endMs) return;
      await sleep(pauseMs, undefined, { signal: stop }).catch(() => undefined);
    }
  } finally {
    stop.removeEventListener("abort", killProcesses);
    await prober.close();
  }
}

class Prober {
  readonly #options: ProberOptions;
  readonly #issuer: Issuer;
  readonly #processes: readonly SdkProcess[];
  readonly #grantedBound = new GrantedBound();
  #boundMs: number | undefined;

  constructor(options: ProberOptions) {
    const { services, instances, maxStalenessMs } = options;
    this.#options = options;
    this.#boundMs = maxStalenessMs;
    this.#issuer = new Issuer(options);
    this.#processes = Array.from({ length: instances }, (_, index) => {
      return new SdkProcess(roundRobin(services, index));
    });
  }

  async measureRound(round: number): Promise<Round> {
    const session = await this.#issuer.create(round);
    if ("why" in session) {
      const { target } = roundRobin(this.#options.services, round);
      return evaluateRound([{ target, ...session }], this.#boundMs);
    }
    const holds = await Promise.all(
      this.#processes.map((instance) => instance.hold(session.token)),
    );
    // Revoke the session even if no process cached it, so that it does not outlive its round.
    const revocation = await session.revoke();
    const pollForMs = this.#updateBound(holds);
    const results = this.#processes.map(async (instance, index) => {
      const hold = roundRobin(holds, index);
      const result = "why" in hold ? hold : await measureProcess(instance, revocation, pollForMs);
      return { target: instance.target, ...result };
    });
    return evaluateRound(await Promise.all(results), this.#boundMs);
  }

  /** Kills the SDK processes, even in the middle of a round. */
  killProcesses(): void {
    for (const instance of this.#processes) instance.close();
  }

  async close(): Promise<void> {
    this.killProcesses();
    await this.#issuer.close();
  }

  /** Updates the bound from the SDK processes' responses, and returns how long to poll, in ms. */
  #updateBound(holds: readonly (HoldResponse | StepFailure)[]): number {
    const grantedMs = Math.max(0, ...holds.map((hold) => ("why" in hold ? 0 : hold.boundMs)));
    if (grantedMs > 0) {
      this.#boundMs =
        this.#options.maxStalenessMs ?? this.#grantedBound.record(grantedMs, machineNowMs());
    }
    return POLL_BOUND_MULTIPLE * Math.max(grantedMs, this.#boundMs ?? 0);
  }
}

/** Measures how long an SDK process kept accepting the session after its revocation. */
async function measureProcess(
  instance: SdkProcess,
  revocation: RevocationTimes | StepFailure,
  pollForMs: number,
): Promise<Measurement | StepFailure> {
  if ("why" in revocation) return revocation;
  const pollResult = await instance.release(pollForMs);
  return "why" in pollResult ? pollResult : measure(pollResult, revocation);
}
