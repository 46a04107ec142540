import { readFileSync } from "node:fs";

import { eventually } from "../../test/kit/time/eventually.ts";
import { seedSessions } from "../runner/seed.ts";
import { percentile } from "../runner/statistics.ts";
import type { BenchInstance } from "./instance.ts";
import { LeanConnection } from "./lean-connection.ts";
import { type CallRecord, openLoop } from "./open-loop.ts";
import { type Requests, revokeRequests, syncRequests } from "./requests.ts";

/** The SDK's deadline. A later response does not count as answered. */
export const DEADLINE_MS = 1_000;

/** The rate of revocations, and also of Sync requests. */
export const PRIORITY_CALLS_PER_SECOND = 50;

/** Restores the overload limits that benchmarks otherwise relax. */
export const DEFAULT_LIMITS = { store_wait_max: undefined, event_loop_delay_max: undefined };

/** The results of the revocations and Sync requests that were sent during a load. */
interface PriorityOutcome {
  readonly "revocations answered": number;
  /** The revocations and Sync requests that failed, were late or could not be sent. */
  readonly unanswered: number;
  readonly "revoke p99": number;
  readonly "Sync p99": number;
}

/**
 * Prepares revocations and Sync requests for a load of the given length, each kind on its own
 * connection. Returns the function that sends them.
 */
export async function preparePriorityCalls(
  { address }: BenchInstance,
  seconds: number,
): Promise<() => Promise<PriorityOutcome>> {
  const count = Math.ceil(PRIORITY_CALLS_PER_SECOND * seconds);
  // After an overload, creations are the last calls that the instance admits again.
  const sessionsToRevoke = await eventually(async () => await seedSessions(address, count), {
    intervalMs: 500,
  });
  async function prepare(requests: Requests): Promise<() => Promise<CallRecord[]>> {
    const connection = new LeanConnection(address, requests.path, DEADLINE_MS);
    await connection.ready;
    return async () => {
      const load = { requests, perSecond: PRIORITY_CALLS_PER_SECOND, seconds };
      const calls = await openLoop([connection], load);
      connection.close();
      return calls;
    };
  }
  const revoke = await prepare(revokeRequests(sessionsToRevoke));
  const sync = await prepare(syncRequests());
  return async () => {
    const [revocations, syncs] = await Promise.all([revoke(), sync()]);
    return {
      "revocations answered": countSuccesses(revocations),
      unanswered: 2 * count - countSuccesses([...revocations, ...syncs], DEADLINE_MS),
      "revoke p99": percentile(latencies(revocations), 99),
      "Sync p99": percentile(latencies(syncs), 99),
    };
  };
}

/** Counts the calls that succeeded within the given time of their scheduled start. */
export function countSuccesses(calls: readonly CallRecord[], withinMs = Infinity): number {
  return calls.filter(
    ({ outcome, dueMs, endMs }) => outcome === "answered" && endMs - dueMs <= withinMs,
  ).length;
}

/** Returns the latency of every call that was sent, even if it failed. */
export function latencies(calls: readonly CallRecord[]): number[] {
  return calls
    .filter(({ outcome }) => outcome !== "unsent")
    .map(({ dueMs, endMs }) => endMs - dueMs);
}

/** Returns the most resident memory that a process has had so far, in MiB. Only Linux reports it. */
export function peakMemoryMib(pid: number): number {
  if (process.platform !== "linux") return NaN;
  return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1024;
}
