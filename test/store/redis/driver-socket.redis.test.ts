import { createPlainClient } from "#server/store/redis/connection/create-client.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { rewriteCommands } from "../../kit/network/resp.ts";

it("ioredis writes each command to `stream` at once, so corking it merges the writes", async () => {
  const { admin } = await deployment.startRedis();
  await admin.ping();

  admin.stream.cork();
  const replies = Promise.all([admin.ping(), admin.ping()]);
  const bufferedBytes = admin.stream.writableLength;
  admin.stream.uncork();

  expect(bufferedBytes).toBe(2 * "*1\r\n$4\r\nping\r\n".length);
  expect(await replies).toEqual(["PONG", "PONG"]);
});

it("ioredis's handshake needs no more of Redis than that of the releases", async () => {
  const commands = new Set<string>();
  const transform = rewriteCommands((words) => {
    commands.add(words.slice(0, 2).join(" ").toUpperCase());
    return words;
  });
  const { redisUrl } = await deployment.startProxy(await deployment.startRedis(), { transform });
  const client = createPlainClient(parseRedisUrl(redisUrl), {
    name: "test",
    commandTimeoutMs: 30_000,
  });

  await client.connect();
  client.disconnect();

  expect([...commands].sort()).toEqual(["CLIENT SETNAME", "HELLO 3"]);
});
