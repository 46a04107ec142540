// A crawler that follows one redirect with its cookie locks a small Redis, until its sessions are idle.

import { setTimeout as sleep } from "node:timers/promises";

import { session } from "@coatcheck/client/express-session";
import { expect, it } from "vitest";

import { startApplication } from "../../../adapters/express-session/application.ts";
import { Visitor } from "../../../adapters/express-session/visitor.ts";
import { deployment } from "../../../kit/deployment/vitest.ts";
import { steadyLuaMemory, untilEvictionCatchesUp, usedBytes } from "../../../kit/redis/memory.ts";

const LIMIT = 12 * 2 ** 20;
const BOUND_MS = 3_000;
const IDLE_MS = 60_000;

it("lets visitors log in within two minutes of the idle time, and keeps an active cart", async () => {
  const { url: redisUrl, admin } = await deployment.startRedis({
    config: { maxmemory: String(LIMIT), "slowlog-max-len": "0" },
  });
  await steadyLuaMemory(admin);
  const env = {
    COATCHECK_EVICT_UNUSED_SESSIONS_AFTER: "1m",
    COATCHECK_EVICT_IDLE_SESSIONS_AFTER: "1m",
  };
  const sessions = deployment.sdk(await deployment.startAuthorityProcess({ redisUrl, env }));
  await sessions.ready();
  const options = { saveUninitialized: false, cookie: { maxAge: 14 * 86_400_000 } };
  const application = await startApplication(
    session(sessions, { subject: "passport", ...options }),
  );
  async function openForm(visitor = new Visitor([application])): Promise<boolean> {
    if (!(await visitor.read("/set?cart=csrf")).startsWith("302")) return false;
    await visitor.open();
    return true;
  }
  const [user, shopper] = [new Visitor([application]), new Visitor([application])];
  const crawler = new Visitor([application]);
  await user.logIn(1);
  await openForm(shopper);
  await openForm(crawler);
  async function peek(): Promise<string> {
    const options = { touch: false, allowAnonymous: true };
    return (await sessions.validate(crawler.token ?? "", options)).kind;
  }
  for (let refused = 0; refused < 20;) {
    const pages = await Promise.all(Array.from({ length: 50 }, () => openForm()));
    if (!pages.includes(true)) refused += 1;
    await shopper.open();
  }
  async function hasRecovered(): Promise<boolean> {
    const heads = await admin.keys("*}:head");
    const counts = await Promise.all(heads.map((key) => admin.hget(key, "evicted")));
    return counts.every(Boolean) && (await usedBytes(admin)) < 0.78 * LIMIT;
  }

  // The crawler continues. The cache serves the shopper, and holds the crawler's first session.
  const deadlineMs = performance.now() + IDLE_MS + 120_000;
  expect(await peek()).toBe("valid");
  while (!(await hasRecovered())) {
    expect(performance.now(), "the crawler's sessions stay").toBeLessThan(deadlineMs);
    await Promise.all([peek(), shopper.open(), openForm(), openForm(), sleep(100)]);
  }

  await sleep(BOUND_MS);
  expect(await peek()).toBe("invalid");
  // These logins need more than eviction leaves free, so it must resume before a form is refused.
  for (let id = 2; id <= 101; id += 1) {
    await untilEvictionCatchesUp(admin, LIMIT);
    const visitor = new Visitor([application]);
    expect(await openForm(visitor)).toBe(true);
    expect((await visitor.logIn(id)).user).toEqual({ id });
  }
  expect((await shopper.open()).cart).toBe("csrf");
  expect((await user.open()).user).toEqual({ id: 1 });
}, 400_000);
