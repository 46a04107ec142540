import { setImmediate as nextTurn } from "node:timers/promises";

import { checkOutcomes, readCounts } from "#server/cli/load/outcomes.js";

import { measure, type Throughput } from "../runner/rounds.js";
import type { BenchInstance } from "./instance.js";
import { LeanConnection } from "./lean-connection.js";
import type { Requests } from "./requests.js";

/** The number of connections and the deadline are the same as in the ghz runs. */
const CONNECTIONS_PER_ADDRESS = 4;
const DEADLINE_MS = 20_000;

interface ClosedLoopOptions {
  readonly requests: Requests;
  readonly seconds: number;
  /** @default 50 */
  readonly concurrency?: number;
  /** True if a failed call is left out of the count instead of ending the run. */
  readonly mayFail?: boolean;
}

/**
 * Keeps a number of calls in flight, rotating through the addresses as the SDK does, and counts
 * their items. By default, it throws if a call fails.
 */
export async function closedLoop(
  addresses: readonly string[],
  { requests, seconds, concurrency = 50, mayFail = false }: ClosedLoopOptions,
): Promise<{ count: number }> {
  const connections = Array.from({ length: CONNECTIONS_PER_ADDRESS }, () => addresses)
    .flat()
    .map((address) => new LeanConnection(address, requests.path, DEADLINE_MS));
  const endMs = performance.now() + seconds * 1000;
  let calls = 0;
  let successes = 0;
  async function work(): Promise<void> {
    do {
      const connection = connections[calls++ % connections.length];
      const isOk = await new Promise<boolean>((resolve) => {
        if (connection?.call(requests.next(), resolve) !== true) resolve(false);
      });
      if (isOk) successes += 1;
      else if (mayFail) await nextTurn();
      else throw new Error(`The run is invalid: a call to ${requests.path} failed`);
    } while (performance.now() < endMs);
  }
  try {
    await Promise.all(Array.from({ length: concurrency }, work));
    return { count: successes * requests.items };
  } finally {
    for (const connection of connections) connection.close();
  }
}

/** Measures a closed loop on instances that share a Redis. Throws unless every token was VALID. */
export async function leanRound(
  instances: readonly [BenchInstance, ...BenchInstance[]],
  load: ClosedLoopOptions,
): Promise<Throughput & { count: number }> {
  const connections = instances.map(({ connection }) => connection);
  const addresses = instances.map(({ address }) => address);
  const processes = {
    server: instances.map(({ child }) => child.pid),
    Redis: instances[0].redis.pid,
    generator: process.pid,
  };
  const before = await readCounts(connections);
  const round = await measure(processes, async () => await closedLoop(addresses, load));
  checkOutcomes({ before, after: await readCounts(connections), expected: { VALID: round.count } });
  return round;
}
