import { systemClock } from "#server/base/clock.ts";
import { expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

const IDLE_MS = 600_000;

it("onEnded reports an expiry, unless the session was used elsewhere or can be recovered", async () => {
  let aheadMs = 0;
  const deadlines: (() => void)[] = [];
  const authority = await deployment.startAuthority({
    clock: { ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs },
    policies: {
      default: { idleTimeoutMs: IDLE_MS },
      lenient: { idleTimeoutMs: IDLE_MS, recoveryWindowMs: 3_600_000 },
    },
  });
  const other = deployment.sdk(authority);
  const service = deployment.sdk(authority, {
    clock: {
      ...systemClock,
      // The test fires the sessions' timers, instead of waiting for the idle timeout.
      setTimer: (delayMs, run) => {
        if (delayMs > IDLE_MS / 4) deadlines.push(run);
        return systemClock.setTimer(delayMs, run);
      },
    },
  });
  const endings: string[] = [];
  await service.ready();
  service.onEnded(({ session, cause }) => endings.push(`${session.subject} ${cause}`));
  const busy = await other.create({ subject: "busy" });
  const recoverable = await other.create({ subject: "back", policy: "lenient" });
  for (const { token } of [busy, recoverable, await other.create({ subject: "silent" })]) {
    await eventually(
      async () => (await service.validate(token, { touch: false })).kind === "valid",
    );
  }
  aheadMs = IDLE_MS / 2;
  await warmCache(other, busy.token.reveal());
  aheadMs = IDLE_MS;

  for (const run of deadlines.splice(0)) run();
  await eventually(() => endings.length + deadlines.length >= 3);
  expect(endings).toEqual(["silent expired-idle"]);

  await other.recover(recoverable.recoveryToken ?? "");
  await eventually(() => endings.length > 1);
  expect(endings).toEqual(["silent expired-idle", "back replaced"]);
});
