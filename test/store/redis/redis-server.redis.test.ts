// Tests the Redis processes into which the other tests inject faults.

import { Redis } from "ioredis";
import { describe, expect, inject, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";

describe("RedisServer", () => {
  it("keeps what was appended across kill -9 and a start on the same port", async () => {
    const server = await deployment.startRedis({
      config: { appendonly: "yes", appendfsync: "always" },
    });
    const redis = server.admin;
    await redis.set("key", "value");

    await server.restart();

    expect(await redis.get("key")).toBe("value");
  });

  it("keeps connections open and does not respond while it is paused", async () => {
    const server = await deployment.startRedis({ config: { requirepass: "secret" } });
    const redis = new Redis(server.url, { commandTimeout: 100 });
    deployment.defer(redis.disconnect.bind(redis));
    await redis.ping();

    server.pause();
    await expect(redis.ping()).rejects.toThrow("Command timed out");
    server.resume();

    expect(redis.status).toBe("ready");
  });
});

describe("the Redis of this run", () => {
  it("responds", async () => {
    const redis = new Redis(inject("redisUrl"));

    expect(await redis.ping()).toBe("PONG");

    redis.disconnect();
  });
});
