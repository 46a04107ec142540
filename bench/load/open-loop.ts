import { setTimeout as sleep } from "node:timers/promises";

import type { LeanConnection } from "./lean-connection.js";
import type { Requests } from "./requests.js";

interface OpenLoop {
  readonly requests: Requests;
  readonly perSecond: number;
  readonly seconds: number;
}

/** The fate of a call. Times are in ms from the start of the load. */
export interface Offered {
  /** `unsent`: its connection had no stream free. `failed`: it ended without a message. */
  readonly fate: "answered" | "failed" | "unsent";
  readonly dueMs: number;
  readonly endMs: number;
}

/**
 * Offers calls at a fixed rate, whatever becomes of them, and waits for the end of all. Latency
 * counts from when a call was due, so a stall of either side hides nothing; the timer adds up to 1 ms.
 */
export async function openLoop(
  connections: readonly LeanConnection[],
  { requests, perSecond, seconds }: OpenLoop,
): Promise<Offered[]> {
  const total = Math.ceil(perSecond * seconds);
  const ended: Offered[] = [];
  const startMs = performance.now();
  function offer(index: number): void {
    const dueMs = (index * 1000) / perSecond;
    const isSent = connections[index % connections.length]?.call(requests.next(), (isAnswered) => {
      ended.push({
        fate: isAnswered ? "answered" : "failed",
        dueMs,
        endMs: performance.now() - startMs,
      });
    });
    if (isSent !== true) ended.push({ fate: "unsent", dueMs, endMs: dueMs });
  }
  let offered = 0;
  while (ended.length < total) {
    const due = Math.min(total, ((performance.now() - startMs) * perSecond) / 1000);
    while (offered < due) offer(offered++);
    await sleep(1);
  }
  return ended;
}
