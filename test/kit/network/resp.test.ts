import { once } from "node:events";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

import { Redis } from "ioredis";
import { expect, it } from "vitest";

import { deployment } from "../deployment/vitest.ts";
import { eventually } from "../time/eventually.ts";
import { rewriteCommands, seamlessRedirect } from "./resp.ts";
import type { TcpProxy } from "./tcp-proxy.ts";

function clientOf(proxy: TcpProxy): Redis {
  const client = new Redis(proxy.redisUrl);
  deployment.defer(client.disconnect.bind(client));
  return client;
}

it("rewrites commands that arrive split, pipelined or with binary arguments", async () => {
  const redis = await deployment.startRedis();
  const transform = rewriteCommands((words) => words.map((word) => word.replace("old", "newer")));
  const socket = connect((await deployment.startProxy(redis, { transform })).port, "127.0.0.1");
  deployment.defer(() => socket.destroy());
  let received = "";
  socket.setEncoding("latin1").on("data", (text: string) => (received += text));
  await once(socket, "connect");

  socket.write("*2\r\n$4\r\nECHO\r\n$3\r\nol");
  await sleep(20);
  socket.write("d\r\n*2\r\n$4\r\nECHO\r\n$3\r\n\r\n\xff\r\n", "latin1");

  await eventually(() => received === "$5\r\nnewer\r\n$3\r\n\r\n\xff\r\n");
});

it("moves an open connection to another Redis after its outstanding reply", async () => {
  const [first, second] = [await deployment.startRedis(), await deployment.startRedis()];
  await second.admin.hset("server", "name", "second");
  const proxy = await deployment.startProxy(first, { transform: seamlessRedirect() });
  const client = clientOf(proxy);
  expect(await client.get("missing")).toBeNull();
  const outstanding = client.blpop("list", 0);
  await eventually(async () => (await first.admin.info()).includes("blocked_clients:1"));

  proxy.redirect(second.port);
  const queued = client.hgetall("server");
  await first.admin.rpush("list", "first");

  expect([await outstanding, await queued]).toEqual([["list", "first"], { name: "second" }]);
  expect(proxy.acceptedCount).toBe(1);
});

it("keeps the protocol version of a connection that it moves", async () => {
  const [first, second] = [await deployment.startRedis(), await deployment.startRedis()];
  const proxy = await deployment.startProxy(first, { transform: seamlessRedirect() });
  const client = clientOf(proxy);
  expect(await client.client("INFO")).toContain("resp=3");

  proxy.redirect(second.port);

  expect(await client.client("INFO")).toMatch(new RegExp(`laddr=[\\d.]+:${second.port} .*resp=3`));
});
