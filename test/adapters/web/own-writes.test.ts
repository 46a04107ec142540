import { EventEmitter, once } from "node:events";

import { resolveOptions } from "#client/options/client-options.ts";
import { createGrpcTransport } from "#client/transport/grpc-transport.ts";
import type { SessionClient, UpdateOptions } from "@coatcheck/client";
import { describe, expect, it, onTestFinished } from "vitest";

import { createClientOn } from "../../kit/clients/on-transport.ts";
import { LONG_TIMING } from "../../kit/deployment/timing.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { onNode } from "./frameworks/http.ts";
import { Browser, connect, FRAMEWORKS, openSite, startApplication } from "./site.ts";

const HINT = "__Host-session-version";

async function cartOf(browser: Browser): Promise<string | undefined> {
  let cart: string | undefined;
  await browser.get("user", {
    handler: async (coatcheck) => (cart = (await coatcheck.require()).attributes.get("cart")),
  });
  return cart;
}

async function warm(sessions: SessionClient, browser: Browser): Promise<void> {
  await sessions.ready();
  await browser.get("user");
}

it("an adapter's update logs an event only if it changes the session (P-168)", async () => {
  const { sessions } = await openSite(onNode);
  const browser = new Browser([await startApplication(onNode, sessions, {})]);
  const { session } = await sessions.create({ subject: "ada" });
  await browser.logIn();
  async function head() {
    return (await sessions.update(session.sessionId, {})).revision?.sequence ?? NaN;
  }
  async function eventsOf(change: UpdateOptions) {
    const before = await head();
    await browser.post((c) => c.update(change));
    return (await head()) - before;
  }

  expect(await eventsOf({ set: { cart: "1" } })).toBe(1);
  expect(await eventsOf({ set: { cart: "1" } })).toBe(0);
  expect(await eventsOf({ idleTimeoutMs: 1_800_000 })).toBe(1);
});

describe.for(FRAMEWORKS)("after update() in %s", ([, framework]) => {
  it("the next request sees the write at another instance, even without an event", async () => {
    const { authority, sessions, clock } = await openSite(onNode);
    const other = connect(authority.address, clock);
    const writer = await startApplication(framework, sessions, {});
    const browser = new Browser([writer, await startApplication(framework, other, {})]);
    await browser.logIn();
    await warm(other, browser);

    const seen: unknown[] = [];
    const carts = Array.from({ length: 20 }, (_, index) => `coat ${index}`);
    for (const cart of carts) {
      await browser.post((c) => c.update({ set: { cart }, invalidateCaches: false }));
      seen.push(await cartOf(browser));
    }

    expect(seen).toEqual(carts);
    expect((await browser.get("user")).cookies).toEqual([]);
  });
});

/** A logged-in browser at an instance whose validation replies pass through `link.onReply`. */
async function openReader(maxStalenessMs = LONG_TIMING.authority.maxStalenessMs) {
  const { authority, sessions, clock } = await openSite(onNode);
  const names = { tenantId: "acme", clientName: "reader", clock, maxStalenessMs };
  const real = createGrpcTransport(
    resolveOptions({
      ...names,
      target: authority.address,
      credentials: "plaintext",
      batching: false,
    }),
  );
  const link = { calls: 0, onReply: (): unknown => undefined };
  const transport = {
    ...real,
    async validate(...call: Parameters<typeof real.validate>) {
      const reply = await real.validate(...call);
      link.calls += 1;
      await link.onReply();
      return reply;
    },
  };
  const reader = createClientOn(transport, { ...names, ...LONG_TIMING.client });
  onTestFinished(() => reader.close());
  const browser = new Browser([await startApplication(onNode, reader, {})]);
  const { token, session } = await sessions.create({ subject: "ada" });
  browser.store(`__Host-session=${token.reveal()}; Path=/; Secure`);
  function hint(value: string): void {
    browser.store(`${HINT}=${value}; Path=/; Secure`);
  }
  async function write(cart: string): Promise<void> {
    const change = { set: { cart }, invalidateCaches: false };
    hint(`${id}.${(await sessions.update(id, change)).session.version}`);
  }
  const id = session.sessionId;
  return { sessions, reader, browser, link, clock, id, hint, write };
}

describe("the version cookie", () => {
  it("gives no stale read when two instances take turns to write at full speed", async () => {
    const { authority, sessions, clock } = await openSite(onNode);
    const clients = [sessions, connect(authority.address, clock)];
    const browser = new Browser(
      await Promise.all(clients.map((client) => startApplication(onNode, client, {}))),
    );
    await browser.logIn();
    const stale: number[] = [];

    for (let round = 0; round < repetitions(400); round += 1) {
      await browser.post((coatcheck) => coatcheck.update({ set: { cart: String(round) } }));
      for (const cart of [await cartOf(browser), await cartOf(browser)])
        if (cart !== String(round)) stale.push(round);
    }

    expect(stale).toEqual([]);
  });

  it("causes no reread if it is foreign, malformed or already satisfied", async () => {
    const { sessions, reader, browser, link, id, hint } = await openReader();
    const foreign = (await sessions.create({ subject: "bob" })).session.sessionId;
    await warm(reader, browser);
    const before = link.calls;

    for (const value of [`${foreign}.9`, `${id}.${"9".repeat(400)}`, `${id}.-1`, `${id}.1`, "%"]) {
      hint(value);
      expect((await browser.get("user")).is).toBe("200 ada");
    }

    expect(link.calls).toBe(before);
  });

  it("is rate-limited if it is false, and honoured again later", async () => {
    const { reader, browser, link, clock, id, hint, write } = await openReader();
    await warm(reader, browser);
    const [before, startMs] = [link.calls, clock.monotonicMs()];
    hint(`${id}.999999999999999`);

    for (let round = 0; round < 10; round += 1) {
      const responses = await Promise.all(Array.from({ length: 10 }, () => browser.get("user")));
      expect(new Set(responses.map(({ is }) => is))).toEqual(new Set(["200 ada"]));
    }

    const seconds = Math.ceil((clock.monotonicMs() - startMs) / 1_000);
    expect(link.calls - before).toBeGreaterThan(0);
    expect(link.calls - before).toBeLessThanOrEqual(4 + 2 * seconds);
    clock.shiftMs += 1_000;
    await write("hat");
    expect(await cartOf(browser)).toBe("hat");
  });

  it("serves many concurrent requests after a write", async () => {
    const { reader, browser, write } = await openReader();
    await warm(reader, browser);
    await write("hat");

    const carts = await Promise.all(Array.from({ length: 40 }, () => cartOf(browser)));

    expect(new Set(carts)).toEqual(new Set(["hat"]));
  });

  it("does not reuse a validation that was sent before the write", async () => {
    const { reader, browser, link, write } = await openReader();
    await reader.ready();
    const replies = new EventEmitter();
    const held = once(replies, "release");
    link.onReply = () => held;
    const early = browser.get("user");
    await eventually(() => link.calls === 1);
    await write("hat");

    const late = cartOf(browser);
    await eventually(() => reader.status().counters.misses === 2);
    replies.emit("release");

    expect(await late).toBe("hat");
    expect((await early).is).toBe("200 ada");
  });

  it.for<[string, () => unknown]>([
    ["fails", () => Promise.reject(new Error("connection lost"))],
    ["never returns", () => new Promise(() => undefined)],
  ])("falls back to the cached result if the reread %s", async ([, onReply]) => {
    const { reader, browser, link, write } = await openReader(3_000);
    await warm(reader, browser);
    const before = link.calls;
    await write("hat");
    link.onReply = onReply;

    expect((await browser.get("strong")).is).toBe("403 insufficient-aal");
    expect(link.calls).toBe(before + 1);
  });
});
