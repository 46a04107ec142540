import { randomUUID } from "node:crypto";

import { subjectPartition } from "#server/session/partition.js";
import { createRedisStore } from "#server/store/redis/redis-store.js";
import { createKeySpace } from "#server/store/redis/scripts/keys.js";
import { RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { Redis } from "ioredis";
import { describe, expect, inject, it } from "vitest";

import { failure, SessionApi } from "../../kit/clients/session-api.js";
import { createAuthority } from "../../kit/deployment/authority.js";
import { freePort } from "../../kit/process/free-port.js";
import { startRedisServer } from "../../kit/redis/start-redis.js";
import { eventually } from "../../kit/time/eventually.js";
import { useStore } from "./use-store.js";

// The handlers' tests say nothing about a store, so they hold with Redis as well. Each file's
// authorities share a namespace of their own.
const url = inject("redisUrl");
const namespace = `rpc-${randomUUID().slice(0, 8)}:`;
useStore((options) => createRedisStore({ ...options, url, namespace, dangerousRedis: true }));

await import("../../api/rpc/create-session.test.js");
await import("../../api/rpc/validate-session.test.js");
await import("../../api/rpc/read-sessions.test.js");
await import("../../api/rpc/update-session.test.js");
await import("../../api/rpc/rotate-session.test.js");
await import("../../api/rpc/revoke-sessions.test.js");
await import("../../api/rpc/many-tenants.test.js");
await import("../../api/rpc/stats.test.js");
await import("../../api/rpc/idempotency.test.js");
await import("../../api/rpc/bind-subject.test.js");
await import("../../api/rpc/session-terms.test.js");
await import("../../api/rpc/private-attributes.test.js");

describe("an authority whose Redis had a clock that was an hour ahead (R6)", () => {
  const HOUR_MS = 3_600_000;
  const recently = { seconds: 300n, nanos: 0 };

  it("knows a login as recent, and keeps its age where only the level is raised", async () => {
    const own = `${namespace}ahead:`;
    const authority = await createAuthority({
      createStore: (options) =>
        createRedisStore({
          dangerousRedis: true,
          ...options,
          url,
          namespace: own,
        }),
    });
    const api = new SessionApi(authority.address);
    const client = new Redis(url);
    const head = createKeySpace(own).head(subjectPartition("acme", "ahead"));
    await client.hset(head, "now", Date.now() + HOUR_MS);
    const seconds = BigInt(Math.floor(Date.now() / 1_000) - 100);

    const { token } = await api.create({
      subject: "ahead",
      authenticatedAt: { seconds, nanos: 0 },
    });
    const rotated = await api.rotate({
      token,
      trigger: RotationTrigger.PRIVILEGE_CHANGE,
      aal: 2,
    });

    for (const requirements of [
      { minAal: 0, maxAuthAge: recently, requiredAmr: [] },
      { minAal: 2, maxAuthAge: recently, requiredAmr: [] },
    ]) {
      const answer = await api.validate(rotated.token, { requirements });
      expect(answer.outcome).toBe(ValidationOutcome.VALID);
      expect(Number(answer.authenticationAge?.seconds)).toBeGreaterThanOrEqual(99);
    }
    client.disconnect();
    api.close();
    await authority.close();
  });
});

describe("an authority whose Redis is away", () => {
  it("listens, is not ready, and says UNAVAILABLE with nothing applied (S-47)", async () => {
    const away = `redis://127.0.0.1:${await freePort()}`;
    const authority = await createAuthority({
      createStore: (options) => createRedisStore({ dangerousRedis: true, ...options, url: away }),
    });
    const api = new SessionApi(authority.address);

    expect(authority.isReady).toBe(false);
    expect(await failure(api.create())).toMatchObject({
      code: "UNAVAILABLE",
      reason: "STORE_UNAVAILABLE",
    });

    api.close();
    await authority.close();
  });

  it("takes the name of the data that is there, where it was exchanged under it (F-23)", async () => {
    const redis = await startRedisServer();
    const authority = await createAuthority({
      createStore: (options) =>
        createRedisStore({
          dangerousRedis: true,
          ...options,
          url: `redis://127.0.0.1:${redis.port}`,
        }),
    });
    const api = new SessionApi(authority.address);
    const before = await authority.deploymentId();
    const client = new Redis(redis.port);

    await client.hset(createKeySpace("cc:").head(0), "deployment", "restored");

    await eventually(async () => (await authority.deploymentId()) === "restored");
    const { deploymentId, heads } = await api.sync();
    expect(before).not.toBe("restored");
    expect(deploymentId).toBe("restored");
    expect(await failure(api.sync({ deploymentId: before, position: heads }))).toMatchObject({
      reason: "WRONG_DEPLOYMENT",
    });
    client.disconnect();
    api.close();
    await authority.close();
    await redis.close();
  });

  it("becomes ready again by itself when Redis is back", async () => {
    const redis = await startRedisServer();
    const authority = await createAuthority({
      createStore: (options) =>
        createRedisStore({
          dangerousRedis: true,
          ...options,
          url: `redis://127.0.0.1:${redis.port}`,
        }),
    });
    const api = new SessionApi(authority.address);
    await eventually(() => authority.isReady);

    await redis.kill();
    await eventually(() => !authority.isReady);
    await redis.start();
    await eventually(() => authority.isReady);

    expect((await api.create()).token).not.toBe("");
    api.close();
    await authority.close();
    await redis.close();
  });
});
