import { setImmediate as nextTurn } from "node:timers/promises";

import { checkOutcomes, readCounts } from "../ghz/outcomes.js";
import { measure, type Throughput } from "../runner/rounds.js";
import type { Stage } from "./instance.js";
import { LeanConnection } from "./lean-connection.js";
import type { Requests } from "./requests.js";

/** The number of connections and the deadline are the same as in the ghz runs. */
const CONNECTIONS_EACH = 4;
const DEADLINE_MS = 20_000;

interface ClosedLoop {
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
  { requests, seconds, concurrency = 50, mayFail = false }: ClosedLoop,
): Promise<{ count: number }> {
  const connections = Array.from({ length: CONNECTIONS_EACH }, () => addresses)
    .flat()
    .map((address) => new LeanConnection(address, requests.path, DEADLINE_MS));
  const endMs = performance.now() + seconds * 1000;
  let calls = 0;
  let answered = 0;
  async function work(): Promise<void> {
    do {
      const connection = connections[calls++ % connections.length];
      const isAnswered = await new Promise<boolean>((resolve) => {
        if (connection?.call(requests.next(), resolve) !== true) resolve(false);
      });
      if (isAnswered) answered += 1;
      else if (mayFail) await nextTurn();
      else throw new Error(`The run is invalid: a call to ${requests.path} failed`);
    } while (performance.now() < endMs);
  }
  try {
    await Promise.all(Array.from({ length: concurrency }, work));
    return { count: answered * requests.items };
  } finally {
    for (const connection of connections) connection.close();
  }
}

/** Measures a closed loop on instances that share a Redis. Throws unless every token was VALID. */
export async function leanRound(
  stages: readonly [Stage, ...Stage[]],
  load: ClosedLoop,
): Promise<Throughput & { count: number }> {
  const replicas = stages.map(({ connection }) => connection);
  const addresses = stages.map(({ address }) => address);
  const processes = {
    server: stages.map(({ child }) => child.pid),
    Redis: stages[0].redis.pid,
    generator: process.pid,
  };
  const before = await readCounts(replicas);
  const round = await measure(processes, async () => await closedLoop(addresses, load));
  checkOutcomes({ before, after: await readCounts(replicas), expected: { VALID: round.count } });
  return round;
}
