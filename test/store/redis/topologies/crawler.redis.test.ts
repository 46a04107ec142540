// A crawler locks a small Redis, and the setting cures it in real time.

import { setTimeout as sleep } from "node:timers/promises";

import { session } from "@coatcheck/client/express-session";
import { expect, it } from "vitest";

import { startApplication } from "../../../adapters/express-session/application.ts";
import { Visitor } from "../../../adapters/express-session/visitor.ts";
import { deployment } from "../../../kit/deployment/vitest.ts";
import { steadyLuaMemory, untilEvictionCatchesUp } from "../../../kit/redis/memory.ts";

const LIMIT = 12 * 2 ** 20;
const BOUND_MS = 3_000;

it("lets visitors log in again, and keeps a returning visitor's session", async () => {
  const { url: redisUrl, admin } = await deployment.startRedis({
    config: { maxmemory: String(LIMIT), "slowlog-max-len": "0" },
  });
  await steadyLuaMemory(admin);
  const sessions = deployment.sdk(await deployment.startAuthorityProcess({ redisUrl }));
  await sessions.ready();
  const options = { saveUninitialized: false, cookie: { maxAge: 14 * 86_400_000 } };
  const application = await startApplication(
    session(sessions, { subject: "passport", ...options }),
  );
  async function openForm(visitor = new Visitor([application])): Promise<boolean> {
    return (await visitor.read("/set?cart=csrf")).startsWith("302");
  }
  const [returning, crawler] = [new Visitor([application]), new Visitor([application])];
  await openForm(returning);
  await returning.open();
  await openForm(crawler);
  async function peek(): Promise<string> {
    const options = { touch: false, allowAnonymous: true };
    return (await sessions.validate(crawler.token ?? "", options)).kind;
  }
  for (let refused = 0; refused < 20;) {
    const pages = await Promise.all(Array.from({ length: 50 }, () => openForm()));
    if (!pages.includes(true)) refused += 1;
  }
  // Redis's client buffers shrink after a burst, which can free memory for a few more sessions.
  async function fillFreedMemory(): Promise<void> {
    for (let count = 0; count < 200; count += 1) await sessions.create();
  }
  await expect(fillFreedMemory()).rejects.toThrow("COATCHECK_EVICT_UNUSED_SESSIONS_AFTER");
  async function evicted(): Promise<boolean> {
    const heads = await admin.keys("*}:head");
    return (await Promise.all(heads.map((key) => admin.hget(key, "evicted")))).every(Boolean);
  }

  const env = { COATCHECK_EVICT_UNUSED_SESSIONS_AFTER: "1m" };
  await deployment.startAuthorityProcess({ redisUrl, env });
  expect(await peek()).toBe("valid");
  // The crawler continues, and the peeks keep its first session cached.
  const deadlineMs = performance.now() + 120_000;
  while (!(await evicted())) {
    expect(performance.now()).toBeLessThan(deadlineMs);
    await Promise.all([peek(), openForm(), openForm(), openForm(), sleep(50)]);
  }

  await sleep(BOUND_MS);
  expect(await peek()).toBe("invalid");
  expect((await returning.open()).cart).toBe("csrf");
  // These logins take 3 % of the memory, which is all that one round of eviction leaves free.
  for (let id = 1; id <= 100; id += 1) {
    await untilEvictionCatchesUp(admin, LIMIT);
    const visitor = new Visitor([application]);
    expect(await openForm(visitor)).toBe(true);
    expect((await visitor.logIn(id)).user).toEqual({ id });
  }
}, 400_000);
