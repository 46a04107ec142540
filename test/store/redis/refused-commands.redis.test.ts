// A Redis that replies with an error is reachable, so no message may say otherwise.

import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { rewriteCommands } from "../../kit/network/resp.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { runDoctor, runImporter, startStore, untilLogged } from "../../kit/redis/clients.ts";
import { withoutCommands } from "../../kit/redis/provider-rewrites.ts";
import { SampleRedis } from "../../kit/redis/samples.ts";
import { eventually } from "../../kit/time/eventually.ts";

async function startWithout(...commands: string[]) {
  return await deployment.startRedis({ config: withoutCommands(...commands) });
}

describe("a Redis that refuses a command with ERR", () => {
  it.each([
    ["ERR", "ERR not allowed for hunter2"],
    ["ERR", "not allowed for hunter2"],
    ["BAN", "BAN hunter2"],
  ])(
    "makes the doctor name the code %s and the command, but no more of %j",
    async (code, reply) => {
      const refusal = ["EVAL", "return { err = ARGV[1] }", "0", reply];
      const transform = rewriteCommands((words) =>
        /^eval/i.test(words[0] ?? "") ? refusal : words,
      );
      const proxy = await deployment.startProxy(await deployment.startRedis(), { transform });

      const run = await runCli(["doctor"], { COATCHECK_REDIS_URL: proxy.redisUrl });

      expect(run).toMatchObject({ code: 3, stdout: "" });
      expect(run.stderr).toBe(
        `Cannot inspect Redis (${code}): Redis refused the command EVAL. Check its log, and ` +
          "that the command is supported and not renamed\n",
      );
    },
  );

  it("makes restore name the command", async () => {
    const { url } = await startWithout("HMGET");

    const run = await runCli(["restore", "--revoke-all", "--confirm", "revoke all sessions"], {
      COATCHECK_REDIS_URL: url,
    });

    expect(run.code).toBe(3);
    expect(run.stderr).toMatch(/^Cannot inspect Redis \(ERR\): Redis refused the command HMGET\./);
  });

  it("makes the doctor name the command that ended its checks", async () => {
    const findings = await runDoctor(await startWithout("HMGET"));

    expect(findings.find(({ check }) => check === "incomplete")?.detail).toContain(
      "Redis refused HMGET.",
    );
  });

  it("makes the doctor and the authority name a missing EVALSHA", async () => {
    const redis = await startWithout("EVALSHA");
    const message = "does not support the command EVALSHA";

    const findings = await runDoctor(redis);
    const { log } = await startStore(redis);

    expect(findings.find(({ check }) => check === "scripts")?.detail).toContain(message);
    await eventually(() => log.entries.some((entry) => entry.message.includes(message)));
  });

  it("makes the authority log a refusal", async () => {
    const { log } = await startStore(await startWithout("EVAL", "EVALSHA"));

    expect(await untilLogged(log, "ERR")).toContain("Redis refused a command");
  });

  it("makes the authority's preflight check name the command", async () => {
    const transform = rewriteCommands((words) =>
      /^time$/i.test(words[0] ?? "") ? ["TIME", "extra"] : words,
    );
    const proxy = await deployment.startProxy(await deployment.startRedis(), { transform });

    const { log } = await startStore({ url: proxy.redisUrl });

    await eventually(() =>
      log.entries.some(({ message }) => message.includes("Redis refused the command TIME.")),
    );
  });

  it("makes the importer name the command", async () => {
    await expect(runImporter(await startWithout("SCAN"))).rejects.toThrow(
      "ERR: Redis refused the command SCAN.",
    );
  });

  it("makes the doctor name the command of a cluster URL that points to a single node", async () => {
    const { port } = await deployment.startRedis();

    await expect(runDoctor({ url: `redis+cluster://127.0.0.1:${port}` })).rejects.toThrow(
      "Cannot inspect Redis (ERR): Redis refused the command CLUSTER.",
    );
  });

  it("makes the doctor name a refused login, but not the password", async () => {
    const { port } = await startWithout("AUTH", "HELLO");

    const refusal = await runDoctor({ url: `redis://:hunter2@127.0.0.1:${port}` }).catch(String);

    expect(refusal).toMatch(
      /Cannot inspect Redis \(ERR\): Redis refused the command (AUTH|HELLO)\./,
    );
    expect(refusal).not.toContain("hunter2");
  });
});

it("a cluster's primary that refuses the login is not called unreachable", async () => {
  const redis = deployment.use(new SampleRedis());
  const [first, second] = await redis.startCluster({ primaries: 2 });
  for (const node of [first, second])
    await node?.admin.acl("SETUSER", "extra", "on", "+@all", "~*");
  await first.admin.acl("SETUSER", "extra", ">hunter2");
  const setup = { url: `redis+cluster://extra:hunter2@127.0.0.1:${first.port}` };

  await expect(runDoctor(setup)).rejects.toThrow(
    /^Cannot use the cluster's primary for slot 8192 \(WRONGPASS\): /,
  );
  await expect(runImporter(setup)).rejects.toThrow(
    "cannot use the cluster's primary for slot 8192: WRONGPASS",
  );
});

it("a Sentinel that replies with an error is not called unreachable", async () => {
  const redis = deployment.use(new SampleRedis());
  const primary = await redis.startNode();
  const open = await redis.startSentinel(primary, { users: [] });
  const locked = await redis.startSentinel(primary);
  // Without its subcommand, SENTINEL fails with ERR.
  const transform = rewriteCommands((words) => words.slice(0, 1));
  const proxy = await deployment.startProxy(open.server, { transform });

  await expect(runDoctor({ url: `redis+sentinel://127.0.0.1:${proxy.port}/main` })).rejects.toThrow(
    /^Cannot inspect Redis \(REFUSED_BY_SENTINEL\): a Sentinel replied with an error/,
  );
  await expect(
    runDoctor({ url: `redis+sentinel://127.0.0.1:${locked.port}/main` }),
  ).rejects.toThrow(/^Cannot inspect Redis \(SENTINEL_NOAUTH\): /);
});
