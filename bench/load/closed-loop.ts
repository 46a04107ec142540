import { setImmediate as nextTurn } from "node:timers/promises";

import { LeanConnection } from "./lean-connection.ts";
import type { Requests } from "./requests.ts";

/** The number of connections and the deadline are the same as in the ghz runs. */
const CONNECTIONS = 4;
const DEADLINE_MS = 20_000;

interface ClosedLoopOptions {
  readonly requests: Requests;
  readonly seconds: number;
  readonly concurrency: number;
}

/** Keeps a number of calls in flight, and counts those that succeed. */
export async function closedLoop(
  address: string,
  { requests, seconds, concurrency }: ClosedLoopOptions,
): Promise<{ count: number }> {
  const connections = Array.from(
    { length: CONNECTIONS },
    () => new LeanConnection(address, requests.path, DEADLINE_MS),
  );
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
      else await nextTurn();
    } while (performance.now() < endMs);
  }
  try {
    await Promise.all(Array.from({ length: concurrency }, work));
    return { count: successes };
  } finally {
    for (const connection of connections) connection.close();
  }
}
