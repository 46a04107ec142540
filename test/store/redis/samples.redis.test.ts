// The sample files in server/redis agree with the manual, and give a safe Redis.

import { readFileSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { ROOT } from "../../kit/process/child.ts";
import { ACL_RULES, CLUSTER_ACL_RULES } from "../../kit/redis/acl.ts";
import { runDoctor, startStore, untilServing } from "../../kit/redis/clients.ts";
import { passwordOf, readSample, SampleRedis } from "../../kit/redis/samples.ts";
import { eventually } from "../../kit/time/eventually.ts";

const PAGE = readFileSync(`${ROOT}docs/operations/redis.md`, "utf8");

describe("the sample files for Redis", () => {
  it("give the authority's user exactly the permissions in the manual", () => {
    const [, recommended = ""] = /Also grant `(.+?)`/.exec(PAGE) ?? [];
    const [, granted] = /^user coatcheck on #\w+ (.+)$/m.exec(readSample("users.acl")) ?? [];

    expect(granted?.split(" ")).toEqual([
      ...ACL_RULES,
      ...CLUSTER_ACL_RULES,
      // Optional, so the permission check does not require it.
      "+cluster|nodes",
      ...recommended.split(" "),
    ]);
  });

  it("have every setting that the manual requires", () => {
    const [block = ""] = /^maxmemory-policy [^`]+/m.exec(PAGE) ?? [];
    const required = block.split("\n").filter((line) => /^[a-z]/.test(line));
    // The settings for replicas are comments, because a single node must not have them.
    const lines = readSample("redis.conf").replaceAll("# min-", "min-").split("\n");

    expect(required).not.toEqual([]);
    expect(lines).toEqual(expect.arrayContaining(required));
  });

  it("start a Redis that the doctor accepts and that keeps the writes of scripts", async () => {
    const redis = deployment.use(new SampleRedis());
    const { server, admin, port } = await redis.startNode();
    const setup = { url: `redis://coatcheck:${passwordOf("coatcheck")}@127.0.0.1:${port}` };
    await untilServing((await startStore(setup)).store);

    const problems = (await runDoctor(setup)).filter(({ level }) => level !== "ok");
    await admin.eval("redis.call('SET', 'a', 1) redis.call('SET', 'b', 2)", 0);
    // With `appendfsync everysec`, Redis postpones its write to the file while an fsync is running.
    await eventually(async () => (await admin.info("persistence")).includes("aof_buffer_length:0"));
    await server.restart();

    // The version depends on the machine.
    expect(problems.filter(({ check }) => check !== "version")).toEqual([]);
    expect(await admin.mget("a", "b")).toEqual(["1", "2"]);
  });
});
