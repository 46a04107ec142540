// A pause is simulated by moving the system clocks while no timer fires (P-31).

import { performance } from "node:perf_hooks";

import { PauseDetector } from "#client/transport/pause-detector.ts";
import type { SessionClientOptions } from "@coatcheck/client";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";

/** Returns a function that moves a system clock forward, until the test ends. */
function shift(clock: { now(): number }): (ms: number) => void {
  const now = clock.now.bind(clock);
  let shiftMs = 0;
  const spy = vi.spyOn(clock, "now").mockImplementation(() => now() + shiftMs);
  onTestFinished(() => {
    spy.mockRestore();
  });
  return (ms) => {
    shiftMs += ms;
  };
}

async function start(options: Partial<SessionClientOptions> = {}, maxStalenessMs = 30_000) {
  const firewall = await deployment.startProxy(await deployment.startAuthority({ maxStalenessMs }));
  const logger = { info: vi.fn<(message: string) => void>(), warn: vi.fn() };
  const service = deployment.sdk(firewall, { logger, deadlineMs: 5_000, ...options });
  await service.ready();
  await eventually(() => service.status().isStreaming);
  const { token } = await service.create({ subject: "ada" });
  function reconnects(): number {
    return logger.info.mock.calls.filter(([message]) => message.includes("was paused")).length;
  }
  return { firewall, logger, service, token, reconnects };
}

describe("after a pause of 45 s, the SDK", () => {
  it.each([
    ["wall", Date],
    ["monotonic", performance],
  ])("reconnects before its first call, if only the %s clock has moved", async (_, clock) => {
    const pause = shift(clock);
    const { firewall, logger, service, token, reconnects } = await start();

    firewall.blackholeExisting();
    pause(45_000);

    await service.create({ subject: "grace" });
    expect(await service.validate(token)).toMatchObject({ kind: "valid" });
    expect(await service.revoke({ token })).toMatchObject({ found: true });
    await eventually(() => service.status().counters.streamsOpened === 2);
    expect([reconnects(), logger.warn.mock.calls]).toEqual([1, []]);
  });

  it("does not blame the authority for connections that were closed meanwhile", async () => {
    const pause = shift(Date);
    const { firewall, logger, service } = await start();

    firewall.resetAll();
    pause(45_000);

    await eventually(() => service.status().counters.streamsOpened === 2);
    expect([service.status().lastFailure, logger.warn.mock.calls]).toEqual([undefined, []]);
  });

  it("repeats the Sync that was in flight", async () => {
    const pause = shift(Date);
    const { firewall, service } = await start({}, 6_000);
    firewall.blackholeExisting();
    const { syncs } = service.status().counters;
    await eventually(() => service.status().counters.syncs > syncs);

    pause(45_000);

    await eventually(() => service.status().counters.syncs > syncs + 1);
    expect(service.status().counters.syncFailures).toBe(0);
  });
});

describe("a test that moves time", () => {
  it("loses no call in flight if it sets the system clock", async () => {
    const step = shift(Date);
    const { firewall, service, token, reconnects } = await start();
    firewall.stall("server-to-client");
    const { faultCount } = firewall;
    const created = service.create({ subject: "grace" });
    await eventually(() => firewall.faultCount > faultCount);

    step(45_000);
    const revoked = service.revoke({ token });
    firewall.heal();

    expect(await created).toMatchObject({ session: { subject: "grace" } });
    expect([(await revoked).found, reconnects()]).toEqual([true, 1]);
  });

  it("causes no reconnection if it injects a clock", async () => {
    const step = shift(Date);
    const { service, token, reconnects } = await start({ clock: new ShiftedClock() });

    step(45_000);

    expect([(await service.revoke({ token })).found, reconnects()]).toEqual([true, 0]);
  });
});

describe("an idle process", () => {
  it("notices a pause by its heartbeat, without a call", async () => {
    const pause = shift(Date);
    const onPause = vi.fn();
    deployment.use(new PauseDetector(true, onPause)).check();

    pause(45_000);

    await eventually(() => onPause.mock.calls.length > 0);
    expect(onPause).toHaveBeenCalledOnce();
  });
});

it("does not take fake timers for a pause", () => {
  const onPause = vi.fn();
  const detector = new PauseDetector(true, onPause);
  onTestFinished(() => {
    detector.close();
    vi.useRealTimers();
  });
  detector.check();

  vi.useFakeTimers({ toFake: ["Date"], now: 0 });
  detector.check();
  vi.setSystemTime(3_600_000);
  detector.check();
  vi.useRealTimers();
  detector.check();

  expect(onPause).not.toHaveBeenCalled();
});
