// P-31 in simulated time. The benchmark fleet/recovery measures real clients.

import { systemRandomness } from "#client/base/random.ts";
import { describe, expect, it } from "vitest";

import { SEED } from "../../kit/random/seed.ts";
import { seededRandom } from "../../kit/random/seeded-random.ts";
import { startClient } from "./simulated-client.ts";
import { type Fault, HANDSHAKE_MS, SimulatedInstance } from "./simulated-instance.ts";
import { createSimulationClock } from "./simulation-clock.ts";

/** Starts a fleet, injects a fault, and waits until every channel has a live connection again. */
function simulate(size: number, fault: Fault, { seconds = 0, seed = SEED, isCurrent = false }) {
  const clock = createSimulationClock();
  const randomness = { ...systemRandomness, fraction: seededRandom(seed) };
  const instance = new SimulatedInstance(clock, isCurrent ? "current" : "released");
  const clients = Array.from({ length: size }, () => startClient({ clock, randomness, instance }));
  const channels = clients.flatMap((client) => client.channels);
  function msUntilConnected(): number {
    let ms = 0;
    for (; ms < 600_000 && !channels.every(({ isAlive }) => isAlive()); ms += 50) clock.advance(50);
    clock.advance(10_000);
    return ms;
  }
  msUntilConnected();
  instance.dials = 0;
  for (const { sockets } of clients) sockets.most = 0;
  instance.begin(fault);
  for (const { onFault } of channels) onFault(fault);
  clock.advance(seconds * 1_000);
  const during = instance.dials / size;
  instance.fault = undefined;
  const recoveryMs = msUntilConnected();
  const sockets = Math.max(...clients.map((client) => client.sockets.most));
  return { recoveryMs, sockets, during, after: instance.dials / size - during };
}

describe("3,000 clients", { timeout: 300_000 }, () => {
  const SIZE = 3_000;

  it.each([
    { fault: "stall", seconds: 5, during: 3, lost: 0 },
    { fault: "stall", seconds: 30, during: 10, lost: 2 },
    { fault: "stall", seconds: 600, during: 95, lost: 2 },
    { fault: "stall", seconds: 31, during: 11, lost: 2, isCurrent: true },
    { fault: "restart", seconds: 5, during: 11, lost: 3 },
  ] as const)(
    "recover from a $fault of $seconds s, with at most $during dials each during it",
    (row) => {
      const result = simulate(SIZE, row.fault, row);

      expect(result.during).toBeLessThanOrEqual(row.during);
      // One dial for each lost connection, and one in 4 s while the instance is behind.
      expect(result.after).toBeLessThanOrEqual(row.lost + result.recoveryMs / 4_000);
      expect(result.sockets).toBeLessThanOrEqual(9);
      // Twice the time of the handshakes that replace the lost connections.
      expect(result.recoveryMs).toBeLessThanOrEqual(2 * row.lost * SIZE * HANDSHAKE_MS);
    },
  );
});

describe.each(["stall", "silent proxy", "partition", "restart"] as const)(
  "a lone client after a %s",
  (fault) => {
    it.each([
      { from: 2, to: 10, withinMs: 2_100 },
      { from: 10, to: 90, withinMs: 8_100 },
    ])("of $from to $to s is connected within $withinMs ms", ({ from, to, withinMs }) => {
      const runs = Array.from({ length: 50 }, (_, run) =>
        simulate(1, fault, { seconds: to - ((to - from) * run) / 50, seed: SEED + run }),
      );

      expect(Math.max(...runs.map(({ recoveryMs }) => recoveryMs))).toBeLessThanOrEqual(withinMs);
      expect(Math.max(...runs.map(({ sockets }) => sockets))).toBeLessThanOrEqual(9);
    });
  },
);
