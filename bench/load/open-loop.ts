import { setTimeout as sleep } from "node:timers/promises";

import type { LeanConnection } from "./lean-connection.ts";
import type { Requests } from "./requests.ts";

interface OpenLoopOptions {
  readonly requests: Requests;
  readonly perSecond: number;
  readonly seconds: number;
}

/** Times are in ms from the start of the load. */
export interface CallRecord {
  /** `unsent`: its connection had no stream free. `failed`: it ended without a message. */
  readonly outcome: "answered" | "failed" | "unsent";
  readonly dueMs: number;
  readonly endMs: number;
}

/**
 * Sends calls at a fixed rate, and waits until all have ended. Latency counts from a call's
 * scheduled start, which avoids coordinated omission. The timer adds up to 1 ms.
 */
export async function openLoop(
  connections: readonly LeanConnection[],
  { requests, perSecond, seconds }: OpenLoopOptions,
): Promise<CallRecord[]> {
  const total = Math.ceil(perSecond * seconds);
  const records: CallRecord[] = [];
  const startMs = performance.now();
  function offer(index: number): void {
    const dueMs = (index * 1000) / perSecond;
    const isSent = connections[index % connections.length]?.call(requests.next(), (hasResponse) => {
      records.push({
        outcome: hasResponse ? "answered" : "failed",
        dueMs,
        endMs: performance.now() - startMs,
      });
    });
    if (isSent !== true) records.push({ outcome: "unsent", dueMs, endMs: dueMs });
  }
  let offered = 0;
  while (records.length < total) {
    const due = Math.min(total, ((performance.now() - startMs) * perSecond) / 1000);
    while (offered < due) offer(offered++);
    await sleep(1);
  }
  return records;
}
