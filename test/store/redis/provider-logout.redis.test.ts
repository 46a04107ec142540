import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import type { ServiceError } from "@grpc/grpc-js";
import { describe, expect, inject, it } from "vitest";

import { claims, revokeProvider } from "../../kit/clients/provider-calls.ts";
import { readFailure, type SessionApi } from "../../kit/clients/session-api.ts";
import { freshNamespace } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { describeApiTests, useRedisStore } from "./use-store.ts";

const namespace = freshNamespace();
useRedisStore({ namespace });

describeApiTests("rpc/provider-logout");

async function start(url: string): Promise<SessionApi> {
  const authority = await deployment.startAuthority({
    redis: { namespace, url },
    limits: { createsPerTenantMax: 0, createsPerCallerMax: 0, emptyRevocationsPerCallerMax: 0 },
  });
  await eventually(() => authority.isReady);
  return authority.api;
}

/** Races a login at one instance against its logout at the other, and returns how it ended. */
async function race(first: SessionApi, second: SessionApi, round: number): Promise<string> {
  const subject = randomUUID();
  const provider = claims({ subject, sessionId: randomUUID() });
  const logout = { ...provider, ...[{}, { subject: "" }, { sessionId: "" }][round % 3] };
  const anonymous = round % 2 === 0 ? undefined : await first.create({ subject: "" });
  const trigger = RotationTrigger.PRIVILEGE_CHANGE;
  const login = anonymous
    ? first.rotate({ token: anonymous.token, trigger, bindSubject: subject, provider })
    : first.create({ subject, provider });

  const [ending] = await Promise.all([
    login.then(
      ({ token }) => ({ token }),
      (error: unknown) => readFailure(error as ServiceError),
    ),
    sleep(round % 7).then(() => revokeProvider(second, logout)),
  ]);

  expect((await second.list({ subject })).sessions).toEqual([]);
  if ("reason" in ending) return ending.reason;
  expect((await second.validate(ending.token)).outcome).toBe(ValidationOutcome.REVOKED);
  return "REVOKED";
}

async function raceMany(url: string, rounds: number): Promise<Set<string>> {
  const [first, second] = await Promise.all([start(url), start(url)]);
  const endings = new Set<string>();
  let next = 0;
  await Promise.all(
    Array.from({ length: 4 }, async () => {
      while (next < rounds) endings.add(await race(first, second, (next += 1)));
    }),
  );
  return endings;
}

describe("a provider's logout that races its login at another authority instance", () => {
  it("leaves no live session in any race", async () => {
    const endings = await raceMany(inject("redisUrl"), repetitions(2_000, 200));

    expect(endings).toEqual(new Set(["PROVIDER_LOGGED_OUT", "REVOKED"]));
  });

  it("leaves none on Redis Cluster", async () => {
    const cluster = await deployment.startRedis({ topology: "cluster" });

    const endings = await raceMany(cluster.url, 100);

    expect(["PROVIDER_LOGGED_OUT", "REVOKED"]).toEqual(expect.arrayContaining([...endings]));
  });
});

describe("the provider indexes in Redis", () => {
  it("serve a logout while Redis is full, name no claim and outlast their longest session", async () => {
    const { url, admin: redis } = await deployment.startRedis();
    const api = await start(url);
    const provider = claims({ subject: "ada-at-provider", sessionId: "sid-at-provider" });
    const notAfter = { seconds: BigInt(Math.floor(Date.now() / 1_000) + 60), nanos: 0 };
    const lifetime = { notAfter, idleTimeout: undefined, absoluteTimeout: undefined };
    for (const terms of [{ lifetime }, {}, { lifetime }]) await api.create({ provider, ...terms });
    await redis.config("SET", "maxmemory", "1");

    expect(await revokeProvider(api, provider)).toHaveLength(3);

    const keys = await redis.keys("*}:o:*");
    const hours = await Promise.all(
      keys.map(async (key) => Math.round((await redis.ttl(key)) / 3_600)),
    );
    expect(hours.sort((a, b) => a - b)).toEqual([1, 1, 13, 13]);
    expect(keys.join()).not.toMatch(/at-provider|example/);
  });
});
