// What an instance of 88e20c3d does with idle timeout changes and labels, beside a current one.
// docs/operations/upgrading.md states these results.

import { createRedisStore } from "#server/store/redis/redis-store.js";
import type { SessionClient } from "@coatcheck/client";
import { afterAll, beforeAll, expect, it } from "vitest";

import { createTestClient } from "../kit/clients/sdk.js";
import { freshNamespace } from "../kit/deployment/authority-process.js";
import { createAuthority } from "../kit/deployment/authority.js";
import { ConfigurationOnDisk } from "../kit/deployment/callers.js";
import { startRedisServer } from "../kit/redis/start-redis.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";

const closers: (() => unknown)[] = [];
let older: SessionClient;
let current: SessionClient;

beforeAll(async () => {
  const redis = await startRedisServer({ config: { appendonly: "yes" } });
  const namespace = freshNamespace();
  const file = new ConfigurationOnDisk({
    limits: { store_wait_max: "10s", event_loop_delay_max: "0s" },
  });
  const { child, address } = await new Build("88e20c3d").serve({
    COATCHECK_REDIS_URL: redis.url,
    COATCHECK_NAMESPACE: namespace,
    COATCHECK_CONFIG: file.path,
  });
  const authority = await createAuthority({
    createStore: (options) => createRedisStore({ ...options, url: redis.url, namespace }),
  });
  older = createTestClient(address, { deadlineMs: 30_000 });
  current = createTestClient(authority.address, { deadlineMs: 30_000 });
  closers.push(
    () => Promise.all([older.close(), current.close()]),
    () => authority.close(),
    () => child.kill(),
    () => redis.close(),
    file.remove.bind(file),
  );
  await eventually(() =>
    Promise.all([older.list("nobody"), current.list("nobody")]).then(
      () => true,
      () => false,
    ),
  );
});

afterAll(async () => {
  for (const close of closers) await close();
});

it("ignores a change of the idle timeout, and does not confirm it", async () => {
  const { session } = await older.create({ idleTimeoutMs: 600_000, label: "ignored" });

  const updated = await older.update(session.sessionId, { idleTimeoutMs: 60_000 });

  expect(updated).not.toHaveProperty("idleTimeoutMs");
  expect(updated.session).toEqual(session);
  expect(session).not.toHaveProperty("maxIdleTimeoutMs");
  expect((await current.lookup("ignored")).sessions).toEqual([]);
});

it("rejects a lookup", async () => {
  await expect(older.lookup("sid")).rejects.toMatchObject({ reason: "not-implemented" });
});

it("keeps the timeout, the ceiling and the label of a session that it updates", async () => {
  const options = { idleTimeoutMs: 300_000, maxIdleTimeoutMs: 600_000, label: "sid" };
  const { sessionId } = (await current.create(options)).session;
  const changed = await current.update(sessionId, { idleTimeoutMs: 400_000 });

  const { session } = await older.update(sessionId, { set: { cart: "7" } });

  expect(session.idleExpiresAtMs).toBe(changed.session.idleExpiresAtMs);
  expect((await current.update(sessionId, { idleTimeoutMs: 900_000 })).idleTimeoutMs).toBe(600_000);
  expect((await current.lookup("sid")).sessions).toMatchObject([{ sessionId }]);
});
