// P-170: where a request's log position comes from, and what happens without a current one.

import { realClock } from "#client/base/clock.ts";
import type { SessionClient } from "@coatcheck/client";
import { coatcheck as forFetch } from "@coatcheck/client/fetch";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { startMethodProxy } from "../../kit/network/method-proxy.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";
import { collectWarnings } from "../express-session/shop.ts";
import { onNode } from "./frameworks/http.ts";
import { Browser, startApplication } from "./site.ts";

/** A clock without timers longer than the deadline, so that no routine Sync is sent. */
class SleepyClock extends ShiftedClock {
  readonly #setTimer = new ShiftedClock().setTimer;
  override readonly setTimer: ShiftedClock["setTimer"] = (delayMs, ...rest) =>
    this.#setTimer(delayMs > 5_000 ? 600_000 : delayMs, ...rest);
}

/** Starts an application whose client hears of events only through a Sync that it is made to send. */
async function start({ wrap = (client: SessionClient) => client, deadlineMs = 5_000 } = {}) {
  const warnings = collectWarnings();
  const authority = await deployment.startAuthority();
  const methods = await startMethodProxy(authority.address, /^Watch/);
  methods.interfere = (stream) => Boolean(stream.resume());
  const network = await deployment.startProxy({ port: Number(methods.address.split(":")[1]) });
  const clock = new SleepyClock();
  const sessions = deployment.sdk(network, { clock, deadlineMs });
  const application = await startApplication(onNode, wrap(sessions), {});
  const other = deployment.sdk(authority);
  function logIn() {
    return new Browser([application]).logIn();
  }
  const browser = new Browser([application]);
  return { sessions, other, network, clock, browser, logIn, warnings, calls: methods.methods };
}

describe("the first request", () => {
  it("starts the client, and its login is checked without a further call", async () => {
    const { browser, other, logIn, calls } = await start();

    const { is } = await browser.post(async (c) => {
      await asAnotherCaller(() => other.revokeSubject("ada"));
      await c.login({ subject: "bob" });
      await c.login({ subject: "ada" });
    });

    expect(is).toBe("401 revoked");
    expect((await other.list("ada")).sessions).toEqual([]);
    expect(calls).not.toContain("BeginLogin");
    await other.revokeSubject("bob");
    await expect(logIn()).resolves.toMatchObject({ is: "401 revoked" });
  });

  it("is not refused by an earlier reset", async () => {
    const { other, logIn } = await start();
    await other.revokeSubject("ada");

    expect((await logIn()).is).toBe("200 ada");
  });

  it("waits for a silent authority once, and then only a login fails", async () => {
    const { network, browser, sessions, logIn } = await start({ deadlineMs: 100 });
    network.stall("both");

    expect((await browser.get("open")).is).toBe("200 nobody");

    // The Sync has a longer deadline than the request.
    expect(sessions.status().counters.syncFailures).toBe(0);
    expect((await logIn()).is).toBe("503 unavailable");
  });

  it("does not wait forever under fake timers", async () => {
    const { network, sessions } = await start({ deadlineMs: 100 });
    network.cut();
    vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout"] });
    const application = forFetch(sessions).wrap(() => new Response("public"));

    const response = await application(new Request("https://shop.example")).finally(() =>
      vi.useRealTimers(),
    );

    expect(await response.text()).toBe("public");
  });

  it("has no position after a failed Sync, so its login is unavailable, and the next one works", async () => {
    const { network, browser, other, logIn, warnings, sessions } = await start();
    network.cut();

    const { is } = await browser.post(async (c) => {
      network.heal();
      await eventually(() => sessions.list("ada"));
      await c.login({ subject: "ada" });
    });

    expect(is).toBe("503 unavailable");
    expect((await other.list("ada")).sessions).toEqual([]);
    expect(warnings).toEqual([expect.stringContaining("no position in the revocation log")]);
    await sessions.ready();
    expect((await logIn()).is).toBe("200 ada");
  });
});

describe("a client that has not heard of a reset", () => {
  it.each<[string, (sessions: SessionClient) => Promise<unknown>]>([
    ["revokeSubject", (sessions) => sessions.revokeSubject("ada")],
    ["updateSubject", (sessions) => sessions.updateSubject("ada", { remove: ["role"] })],
    ["revokeTenant", (sessions) => sessions.revokeTenant()],
  ])("logs in right after its own %s", async (_name, call) => {
    const { sessions, logIn } = await start();
    await logIn();

    await call(sessions);

    expect((await logIn()).is).toBe("200 ada");
  });

  it("catches up before the first request after it was frozen", async () => {
    const { other, logIn, clock, sessions } = await start();
    await logIn();
    await other.revokeSubject("ada");

    clock.shiftMs += 3_600_000;

    const logins = await Promise.all([logIn(), logIn(), logIn()]);
    expect(logins.map(({ is }) => is)).toEqual(Array(3).fill("200 ada"));
    expect(sessions.status().counters.syncs).toBe(2);
  });

  it("says unavailable, not revoked, if its position is older than the bound", async () => {
    const { other, logIn, clock, network, browser, sessions } = await start({ deadlineMs: 500 });
    await logIn();
    await other.revokeSubject("ada");
    network.stall("both");
    clock.shiftMs += 60_000;

    const { is } = await browser.post(async (c) => {
      network.heal();
      await sessions.ready();
      await c.login({ subject: "ada" });
    });

    expect(is).toBe("503 unavailable");
    expect((await logIn()).is).toBe("200 ada");
  });

  it("delays no request while its Syncs fail", async () => {
    const { logIn, clock, network, browser, sessions } = await start();
    await logIn();
    network.cut();
    clock.shiftMs += 60_000;
    await browser.get("open");
    network.blackhole();
    clock.shiftMs += 60_000;
    const waited = vi.spyOn(realClock, "setTimer");
    onTestFinished(() => {
      waited.mockRestore();
    });

    expect((await browser.get("open")).is).toBe("200 nobody");

    expect(sessions.status().counters.syncFailures).toBeGreaterThan(0);
    expect(waited.mock.calls.map(([delayMs]) => delayMs)).not.toContain(5_000);
  });
});

it("syncs after a login that another deployment cannot check, so that a retry works", async () => {
  const { logIn, network, clock, sessions } = await start();
  await logIn();
  network.redirect((await deployment.startAuthority()).port);
  await eventually(() => sessions.list("ada"));
  clock.shiftMs += 1_000;

  expect((await logIn()).is).toBe("503 unavailable");

  await sessions.ready();
  expect((await logIn()).is).toBe("200 ada");
});

describe("an application's wrapper of the client", () => {
  function forwarding(client: SessionClient, names: readonly (keyof SessionClient)[]) {
    const methods = names.map((name) => [name, client[name].bind(client)]);
    return Object.fromEntries(methods) as SessionClient;
  }

  it("has its logins checked", async () => {
    const { logIn, other } = await start({
      wrap: (client) => forwarding(client, ["validate", "peek", "create", "status"]),
    });
    expect((await logIn()).is).toBe("200 ada");

    await other.revokeSubject("ada");

    expect((await logIn()).is).toBe("401 revoked");
  });

  it("logs nobody in if it hides the client's status", async () => {
    const { logIn, warnings } = await start({
      wrap: (client) => forwarding(client, ["validate", "peek", "create"]),
    });

    expect((await logIn()).is).toBe("503 unavailable");
    expect(warnings).toEqual([expect.stringContaining("a whole client")]);
  });
});
