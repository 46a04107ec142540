import { subjectPartition } from "#server/session/partition.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { describe, expect, inject, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { freshNamespace } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { startHarness } from "./fixtures.ts";
import { describeApiTests, useRedisStore } from "./use-store.ts";

// The handlers' tests do not depend on the store, so they must also pass on Redis. All their
// authorities share one namespace. The gate runs the other files, in lifecycle.redis.test.ts and
// subject-changes.redis.test.ts.
const url = inject("redisUrl");
useRedisStore({ namespace: freshNamespace() });

describeApiTests(
  "rpc/find-by-address",
  "rpc/many-tenants",
  "rpc/stats",
  "rpc/idempotency",
  "rpc/bind-subject",
  "rpc/session-terms",
  "rpc/private-attributes",
);

describe("an authority whose Redis had a clock that was an hour ahead (R6)", () => {
  const HOUR_MS = 3_600_000;
  const recently = { seconds: 300n, nanos: 0 };

  it("treats a login as recent, and keeps its age if only the assurance level is raised", async () => {
    const { redis, keys, namespace } = await startHarness();
    const { api } = await deployment.startAuthority({ redis: { url, namespace } });
    const head = keys.head(subjectPartition("acme", "ahead"));
    await redis.hset(head, "now", Date.now() + HOUR_MS);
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
  });
});

describe("an authority whose Redis is unreachable", () => {
  it("listens, is not ready, and returns UNAVAILABLE with nothing applied (S-47)", async () => {
    const unreachable = `redis://127.0.0.1:${await freePort()}`;
    const authority = await deployment.startAuthority({ redis: { url: unreachable } });
    const { api } = authority;

    expect(authority.isReady).toBe(false);
    expect(await failure(api.create())).toMatchObject({
      code: "UNAVAILABLE",
      reason: "STORE_UNAVAILABLE",
    });
  });

  it("adopts the deployment id of data that was replaced while it ran (F-23)", async () => {
    const redis = await deployment.startRedis();
    const authority = await deployment.startAuthority({ redis: { url: redis.url } });
    const { api } = authority;
    const before = await authority.deploymentId();

    await redis.admin.hset(createKeySpace(deployment.namespace).head(0), "deployment", "restored");

    await eventually(async () => (await authority.deploymentId()) === "restored");
    const { deploymentId, heads } = await api.sync();
    expect(before).not.toBe("restored");
    expect(deploymentId).toBe("restored");
    expect(await failure(api.sync({ deploymentId: before, position: heads }))).toMatchObject({
      reason: "WRONG_DEPLOYMENT",
    });
  });

  it("becomes ready again by itself when Redis is back", async () => {
    const redis = await deployment.startRedis();
    const authority = await deployment.startAuthority({ redis: { url: redis.url } });
    const { api } = authority;
    await eventually(() => authority.isReady);

    await redis.kill();
    await eventually(() => !authority.isReady);
    await redis.start();
    await eventually(() => authority.isReady);

    expect((await api.create()).token).not.toBe("");
  });
});
