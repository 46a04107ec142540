// Redis only: no program of the production setup needs a permission that its ACL lacks. A denial
// fills the ACL log, in which an operator looks for intruders.

import { readFileSync } from "node:fs";

import { Redis } from "ioredis";
import { expect, it, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { createProject, FAILOVER, readPage, startShell, untilDiscovered } from "./guide-shell.ts";

it("causes no ACL denial on any Redis node or Sentinel, even through a failover", async () => {
  const { blocks, sentinelPorts } = await readPage("docs/guide/production.md");
  const project = createProject();
  const setup = `${project}/production`;
  const run = startShell(project);
  const logIn = "coatcheck sessions create --env login.env acme ada";
  function connect(port: number): Redis {
    const password = readFileSync(`${setup}/secrets/redis-admin.password`, "utf8").trim();
    const admin = new Redis({ host: "127.0.0.1", port, username: "admin", password });
    onTestFinished(() => {
      admin.disconnect();
    });
    return admin.on("error", () => undefined);
  }
  // The servers must not inherit the input from which the shell reads its commands.
  for (const block of blocks.slice(0, 2)) await run(`{\n${block}} < /dev/null`);
  await Promise.all(sentinelPorts.map((port) => untilDiscovered(port, setup)));
  const ports = (await run("cat data/redis-?/redis.conf")).matchAll(/^port (\d+)/gm);
  const nodes = [...ports].map(([, port]) => connect(Number(port)));
  const sentinels = sentinelPorts.map(connect);
  await eventually(() => run(logIn));
  await eventually(() => run("coatcheck doctor --env authority-1.env"));

  await eventually(async () => await sentinels[0]?.call("SENTINEL", "FAILOVER", "main"), FAILOVER);
  await eventually(async () => (await nodes[0]?.info())?.includes("link_status:up"), FAILOVER);
  await eventually(() => run(logIn), FAILOVER);

  expect(nodes).toHaveLength(3);
  for (const admin of [...nodes, ...sentinels]) expect(await admin.acl("LOG")).toEqual([]);
}, 300_000);
