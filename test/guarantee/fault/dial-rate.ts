import { setTimeout as sleep } from "node:timers/promises";

import { expect } from "vitest";

import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";

/** The dial budget of P-118. */
const BUDGET = { burst: 10, intervalMs: 4_000 };
const CHANNELS = 3;
/** Longer than the longest pause after a search, so that every channel has noticed the outage. */
const BURST_MS = 6_000;
/** An SDK that dialled for each call would exceed the budget 200 times. */
const CALL_INTERVAL_MS = 20;

/**
 * Repeats a call while no instance has Redis, and checks how often one SDK dials through `paths`.
 * Each of its channels has up to `addresses` connections.
 */
export async function expectBoundedDials(
  paths: readonly { readonly fromSdk: TcpProxy }[],
  addresses: number,
  failingCall: () => Promise<void>,
): Promise<void> {
  function accepted(): number {
    return paths.reduce((sum, { fromSdk }) => sum + fromSdk.acceptedCount, 0);
  }
  async function dialsAboveRate(durationMs: number): Promise<number> {
    const [before, sinceMs] = [accepted(), performance.now()];
    while (performance.now() < sinceMs + durationMs) {
      await Promise.all([failingCall(), sleep(CALL_INTERVAL_MS)]);
    }
    return accepted() - before - Math.ceil((performance.now() - sinceMs) / BUDGET.intervalMs);
  }

  // Instances lose Redis one after another. Outside the budget, a channel may therefore dial the
  // last healthy one, check every address again, and reopen them all when that one fails too.
  const ejections = CHANNELS * (1 + 2 * addresses);
  expect(await dialsAboveRate(BURST_MS)).toBeLessThanOrEqual(BUDGET.burst + ejections);
  expect(await dialsAboveRate(1.5 * BUDGET.intervalMs)).toBeLessThanOrEqual(0);
}
