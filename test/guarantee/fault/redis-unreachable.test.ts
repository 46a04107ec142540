import type { SessionClient } from "@coatcheck/client";
import { ValidationOutcome } from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { eventually } from "../../kit/eventually.js";
import { HealthClient } from "../../kit/health.js";
import { startRedisServer, type RedisServer } from "../../kit/redis-server.js";
import { freshNamespace, startReplica, type Replica } from "../../kit/replica.js";
import { createService, say } from "../../kit/services.js";
import { failure, SessionApi } from "../../kit/session-api.js";

/*
 * J-05, J-11, S-47: Redis goes away, by kill -9 and by freezing, and
 * comes back. Nothing is restarted but Redis.
 */

const DEADLINE_MS = 1_500;

let redis: RedisServer;
let replica: Replica;
let api: SessionApi;
let health: HealthClient;
let service: SessionClient;

beforeEach(async () => {
  redis = await startRedisServer({ config: { appendonly: "yes", appendfsync: "always" } });
  replica = await startImpatient();
  api = new SessionApi(replica.address);
  health = new HealthClient(replica.address, credentials.createInsecure());
  service = createService(replica.address);
  await service.ready({ signal: AbortSignal.timeout(60_000) });
});

afterEach(async () => {
  api.close();
  health.close();
  await service.close();
  await replica.child.kill();
  redis.resume();
  await redis.stop();
});

/** Starts a replica that waits for Redis no longer than by default. */
async function startImpatient(): Promise<Replica> {
  const env = { COATCHECK_CONFIG: undefined };
  return await startReplica({ redisUrl: redis.url, namespace: freshNamespace(), env });
}

describe.each([
  {
    how: "killed with kill -9",
    leave: async () => {
      await redis.kill();
    },
    comeBack: async () => {
      await redis.start();
    },
  },
  {
    how: "frozen with SIGSTOP",
    leave: async () => {
      redis.pause();
      await Promise.resolve();
    },
    comeBack: async () => {
      redis.resume();
      await Promise.resolve();
    },
  },
])("Redis $how", ({ leave, comeBack }) => {
  it("fails calls with UNAVAILABLE within their deadline, is not ready but alive, and recovers", async () => {
    const created = await service.create({ subject: "ada" });
    const token = created.token.reveal();
    expect(await say(service, token)).toBe("valid");

    await leave();
    const statuses = await Promise.all(
      Array.from({ length: 20 }, async () => {
        return await failure(api.validate(token, {}, { deadline: Date.now() + DEADLINE_MS }));
      }),
    );
    await eventually(async () => (await health.check("")) === "NOT_SERVING");

    expect(new Set(statuses.map(({ code }) => code))).toEqual(new Set(["UNAVAILABLE"]));
    expect(await health.check("liveness")).toBe("SERVING");
    // The lease lapses; from then on the SDK cannot tell, and says so.
    const said = new Set<string>();
    await eventually(async () => {
      said.add(await say(service, token));
      return said.has("unavailable");
    });
    expect([...said].filter((word) => word !== "valid")).toEqual(["unavailable"]);

    await comeBack();
    await eventually(async () => (await health.check("")) === "SERVING");
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    await eventually(() => service.status().state === "fresh");
    expect(await say(service, token)).toBe("valid");
  });

  it("starts without Redis: alive, not ready, and serves once Redis is there", async () => {
    await leave();
    const late = await startImpatient();
    const lateHealth = new HealthClient(late.address, credentials.createInsecure());

    expect(await lateHealth.check("liveness")).toBe("SERVING");
    expect(await lateHealth.check("")).toBe("NOT_SERVING");
    await comeBack();
    await eventually(async () => (await lateHealth.check("")) === "SERVING");

    lateHealth.close();
    await late.child.kill();
  });
});
