import { systemClock } from "#server/base/clock.js";
import { expect, it, onTestFinished } from "vitest";

import { createTestClient, warmCache } from "../../kit/clients/sdk.js";
import { createAuthority } from "../../kit/deployment/authority.js";
import { eventually } from "../../kit/time/eventually.js";

const IDLE_MS = 600_000;

it("onEnded tells an expiry, and none of a session that was used elsewhere or can be recovered", async () => {
  let aheadMs = 0;
  const deadlines: (() => void)[] = [];
  const authority = await createAuthority({
    clock: { ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs },
    policies: {
      default: { idleTimeoutMs: IDLE_MS },
      lenient: { idleTimeoutMs: IDLE_MS, recoveryWindowMs: 3_600_000 },
    },
  });
  const other = createTestClient(authority.address, { deadlineMs: 60_000 });
  const service = createTestClient(authority.address, {
    clock: {
      ...systemClock,
      // The timers of sessions are run by the test: nobody waits for one to idle out.
      setTimer: (delayMs, run) => {
        if (delayMs > IDLE_MS / 4) deadlines.push(run);
        return systemClock.setTimer(delayMs, run);
      },
    },
  });
  onTestFinished(async () => {
    await Promise.all([service.close(), other.close()]);
    await authority.close();
  });
  const told: string[] = [];
  await service.ready();
  service.onEnded(({ session, cause }) => told.push(`${session.subject} ${cause}`));
  const busy = await other.create({ subject: "busy" });
  const back = await other.create({ subject: "back", policy: "lenient" });
  for (const { token } of [busy, back, await other.create({ subject: "silent" })]) {
    await eventually(
      async () => (await service.validate(token, { touch: false })).kind === "valid",
    );
  }
  aheadMs = IDLE_MS / 2;
  await warmCache(other, busy.token.reveal());
  aheadMs = IDLE_MS;

  for (const run of deadlines.splice(0)) run();
  await eventually(() => told.length + deadlines.length >= 3);
  expect(told).toEqual(["silent expired-idle"]);

  await other.recover(back.recoveryToken ?? "");
  await eventually(() => told.length > 1);
  expect(told).toEqual(["silent expired-idle", "back replaced"]);
});
