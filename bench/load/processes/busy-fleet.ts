// Many SDK clients with default options, and an open-loop generator that validates through them.

import assert from "node:assert/strict";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";

import { createTestClient } from "../../../test/kit/clients/sdk.js";
import { PRODUCTION_TIMING } from "../../../test/kit/deployment/timing.js";
import { pick } from "../../../test/kit/random/seeded-random.js";
import { sharedMs } from "../../../test/kit/services/service-fleet.js";
import { type SeededSession, TENANT } from "../../runner/seed.js";
import { accepts } from "../sdk.js";
import { serveCalls } from "./serve-calls.js";

interface Load {
  readonly sessions: readonly SeededSession[];
  readonly perSecond: number;
  readonly durationMs: number;
  /** Counts from the time at which a validation is due, not from when it is issued. */
  readonly deadlineMs: number;
  readonly intervalMs: number;
}

/** Issuing a whole backlog at once would block the event loop, unlike requests from sockets. */
const ISSUED_PER_TURN_MAX = 500;

const [address = "", size] = process.argv.slice(2);
const sdks = Array.from({ length: Number(size) }, () =>
  createTestClient(address, { ...PRODUCTION_TIMING.client, tenantId: TENANT }),
);
await Promise.all(sdks.map((sdk) => sdk.ready()));

const calls = {
  /** Returns, for each interval, the share of the validations due in it that were served. */
  async offer({ sessions, perSecond, durationMs, deadlineMs, intervalMs }: Load) {
    const served = new Array<number>(durationMs / intervalMs).fill(0);
    let wrongResults = 0;
    const startMs = sharedMs();
    const localStartMs = performance.now();
    function countWrong(): void {
      wrongResults += 1;
    }
    async function validate(dueMs: number): Promise<void> {
      const session = pick(Math.random, sessions);
      const result = await pick(Math.random, sdks).validate(session.token);
      if (result.kind === "unavailable") return;
      const interval = Math.floor(dueMs / intervalMs);
      if (!accepts(result, session)) countWrong();
      else if (performance.now() - localStartMs <= dueMs + deadlineMs)
        served[interval] = (served[interval] ?? 0) + 1;
    }
    const count = (perSecond * durationMs) / 1000;
    for (let index = 0, due = 0; index < count;) {
      await (index < due ? nextTurn() : sleep(1));
      const nowMs = performance.now() - localStartMs;
      // Validations that are already past their deadline are skipped, and are not served.
      index = Math.max(index, Math.ceil(((nowMs - deadlineMs) * perSecond) / 1000));
      due = Math.min(count, (nowMs * perSecond) / 1000);
      const end = Math.min(due, index + ISSUED_PER_TURN_MAX);
      for (; index < end; index += 1) validate((index * 1000) / perSecond).catch(countWrong);
    }
    await sleep(deadlineMs);
    assert(
      wrongResults === 0,
      `${wrongResults} validations of live sessions threw or had a wrong result`,
    );
    return { startMs, shares: served.map((each) => (each * served.length) / count) };
  },
};
export type BusyFleet = typeof calls;
serveCalls(calls);
