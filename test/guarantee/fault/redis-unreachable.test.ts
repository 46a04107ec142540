import type { SessionClient } from "@coatcheck/client";
import { ValidationOutcome } from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";
import { beforeEach, describe, expect, it } from "vitest";

import { HealthClient } from "../../kit/clients/health.ts";
import { validationOutcome } from "../../kit/clients/sdk.ts";
import { failure, type SessionApi } from "../../kit/clients/session-api.ts";
import type { AuthorityProcess } from "../../kit/deployment/deployment.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";

/*
 * J-05, J-11, S-47: Redis is killed or frozen, and then returns. Only Redis is restarted.
 */

const DEADLINE_MS = 1_500;

let redis: RedisServer;
let api: SessionApi;
let health: HealthClient;
let service: SessionClient;

beforeEach(async () => {
  redis = await deployment.startRedis({ config: { appendonly: "yes", appendfsync: "always" } });
  const instance = await startWithShortTimeout();
  api = instance.api;
  health = healthOf(instance);
  service = deployment.sdk(instance);
  await service.ready({ signal: AbortSignal.timeout(60_000) });
});

/** Starts an instance with the default store_wait_max. */
async function startWithShortTimeout(): Promise<AuthorityProcess> {
  const env = { COATCHECK_CONFIG: undefined };
  return await deployment.startAuthorityProcess({ redisUrl: redis.url, env });
}

function healthOf({ address }: AuthorityProcess): HealthClient {
  return deployment.use(
    new HealthClient(address, credentials.createInsecure(), { deadlineMs: 2_000 }),
  );
}

describe.each([
  {
    how: "killed with kill -9",
    leave: () => redis.kill(),
    comeBack: () => redis.start(),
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
    expect(await validationOutcome(service, token)).toBe("valid");

    await leave();
    const statuses = await Promise.all(
      Array.from({ length: 20 }, async () => {
        return await failure(api.validate(token, {}, { deadline: Date.now() + DEADLINE_MS }));
      }),
    );
    await eventually(async () => (await health.check("")) === "NOT_SERVING");

    expect(new Set(statuses.map(({ code }) => code))).toEqual(new Set(["UNAVAILABLE"]));
    expect(await health.check("liveness")).toBe("SERVING");
    // The lease expires, and the SDK then reports the session as unavailable.
    const outcomes = new Set<string>();
    await eventually(async () => {
      outcomes.add(await validationOutcome(service, token));
      return outcomes.has("unavailable");
    });
    expect([...outcomes].filter((word) => word !== "valid")).toEqual(["unavailable"]);

    await comeBack();
    await eventually(async () => (await health.check("")) === "SERVING");
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    await eventually(() => service.status().state === "fresh");
    expect(await validationOutcome(service, token)).toBe("valid");
  });

  it("starts without Redis: alive, not ready, and serves once Redis is there", async () => {
    await leave();
    const lateHealth = healthOf(await startWithShortTimeout());

    expect(await lateHealth.check("liveness")).toBe("SERVING");
    expect(await lateHealth.check("")).toBe("NOT_SERVING");
    await comeBack();
    await eventually(async () => (await lateHealth.check("")) === "SERVING");
  });
});
