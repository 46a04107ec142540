// The setting, the doctor, the start and the restore on Redis Enterprise, as an operator uses them.

import { readEnvironment } from "#server/configuration/environment/read-environment.ts";
import { Propagation } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { runCli } from "../../../kit/process/run-cli.ts";
import { EnterpriseRedis } from "../../../kit/redis/enterprise.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { countValid, enterprise, logIn, logOut, POLICIES, startInstance } from "./fixtures.ts";

describe("COATCHECK_REDIS_ENTERPRISE", () => {
  function read(value: string, others = {}) {
    const variables = { COATCHECK_REDIS_URL: "rediss://db", COATCHECK_REDIS_ENTERPRISE: value };
    return readEnvironment({ ...variables, ...others }).redisSafety.enterprise;
  }

  it.each([
    ["800mb", { limitBytes: 800 * 2 ** 20 }],
    ["1.5 GiB, No eviction", { limitBytes: 1.5 * 2 ** 30, policy: "noeviction" }],
    ["off", undefined],
  ])("accepts %s", (value, expected) => {
    expect(read(value, { COATCHECK_REQUIRE_VOTES: "0" })).toEqual(expected);
  });

  it.each(["1", "true", "0gb", "1.2.3gb", "9,6gb", "1gb,volatile-lru"])("refuses %s", (value) => {
    expect(() => read(value)).toThrow(/COATCHECK_REDIS_ENTERPRISE .* such as 800mb/);
  });

  it.each([
    ["COATCHECK_VOTER", "0"],
    ["COATCHECK_REQUIRE_VOTES", "1"],
    ["COATCHECK_REDIS_REPLICAS", "0"],
    ["COATCHECK_REDIS_DURABILITY", "synchronous"],
    ["COATCHECK_REDIS_URL", "redis+sentinel://db/name"],
    ["COATCHECK_REDIS_URL", undefined],
  ])("is refused with %s=%s", (name, value) => {
    expect(() => read("1gb", { [name]: value })).toThrow(new RegExp(`(?=.*_ENTERPRISE).*${name}`));
  });
});

describe("the eviction policy", () => {
  const declared = { enterprise: { ...enterprise, policy: "noeviction" } };

  it("must be declared if it is not reported", async () => {
    const service = await EnterpriseRedis.start(deployment);
    service.info["maxmemory_policy"] = undefined;

    await expect(startInstance(service)).rejects.toThrow('add ",noeviction" to COATCHECK_REDIS_');
    expect(await logIn(await startInstance(service, declared), 1)).toHaveLength(1);
  });

  it("stops the start if the service reports another, whatever is declared", async () => {
    const service = await EnterpriseRedis.start(deployment);
    service.info["maxmemory_policy"] = "volatile-lru";

    await expect(startInstance(service, declared)).rejects.toThrow(/volatile-lru.* provider's/);
    await expect(startInstance(service, { enterprise: undefined })).rejects.toThrow(
      "set COATCHECK_REDIS_ENTERPRISE",
    );
  });
});

describe("the patch floor (S-38)", () => {
  it("is a warning with the manual's settings, whether or not the check is skipped", async () => {
    const service = await EnterpriseRedis.start(deployment);
    const env = {
      COATCHECK_REDIS_URL: (await service.endpoint()).url,
      COATCHECK_REDIS_ENTERPRISE: "9.6gb",
      COATCHECK_JOURNAL_DIR: deployment.folder(),
    };

    const { code, stdout } = await runCli(["doctor"], env);
    expect(stdout).toMatch(/warn +version +redis 7\.4\.3 .* provider patches/);
    expect(code).toBe(0);

    const { api } = await deployment.startAuthorityProcess({ env });
    const skipping = await startInstance(service, { skippedChecks: ["version"] });
    await eventually(() => api.create());
    expect(await logIn(skipping, 1)).toHaveLength(1);
  });

  it("stops the start outside the mode, as Redis 6 does inside it", async () => {
    const service = await EnterpriseRedis.start(deployment);

    await expect(startInstance(service, { enterprise: undefined })).rejects.toThrow(
      "version: redis 7.4.3 has known vulnerabilities",
    );
    service.info["redis_version"] = "6.2.13";
    await expect(startInstance(service)).rejects.toThrow("version: redis 6.2.13 is too old");
  });
});

it("a database that reports no Redis replica gives no bound either", async () => {
  const service = await EnterpriseRedis.start(deployment);
  Object.assign(service.info, {
    connected_slaves: "0",
    slave0: undefined,
    repl_backlog_active: "0",
  });
  const { api } = await startInstance(service);

  expect((await api.revokeSubject()).effectiveWithin).toBeUndefined();
});

it("a cluster URL for an endpoint that is no cluster gets the advice to remove +cluster", async () => {
  const { port } = await deployment.startRedis({ config: { "rename-command CLUSTER": "" } });
  const url = `redis+cluster://127.0.0.1:${port}`;
  const env = { COATCHECK_REDIS_URL: url, COATCHECK_REDIS_ENTERPRISE: "1gb" };

  const { child } = await deployment.startAuthorityProcess({ env });

  expect((await runCli(["doctor"], env)).stderr).toContain("remove +cluster");
  await eventually(() => (child.stdout + child.stderr).includes("remove +cluster"));
});

describe.each(POLICIES)("with %s", (_policy, shards) => {
  async function start() {
    const service = await EnterpriseRedis.start(deployment, shards);
    const env = {
      COATCHECK_REDIS_URL: (await service.endpoint()).url,
      COATCHECK_NAMESPACE: deployment.namespace,
      COATCHECK_REDIS_ENTERPRISE: "1gb",
    };
    return { service, env };
  }

  it("the doctor and the authority name the mode, and the doctor passes with it", async () => {
    const { env } = await start();
    const unset = { ...env, COATCHECK_REDIS_ENTERPRISE: "off" };

    const [without, withMode] = [await runCli(["doctor"], unset), await runCli(["doctor"], env)];
    const { child, api } = await deployment.startAuthorityProcess({
      env: { ...unset, COATCHECK_REDIS_SKIP_CHECKS: "version" },
    });

    expect(without.stdout).toMatch(/refuse +scripts .*INFO in .* set COATCHECK_REDIS_ENTERPRISE/);
    await eventually(() => child.stderr.includes("set COATCHECK_REDIS_ENTERPRISE"));
    await expect(api.create()).rejects.toThrow("UNAVAILABLE");
    expect([without.code, withMode.code]).toEqual([1, 0]);
    expect(withMode.stdout).toMatch(
      /warn +replicas +(\S+ )?Redis Enterprise hides .* no staleness bound/,
    );
    expect(withMode.stdout).toMatch(/ok +maxmemory .*unverified.*1024 MiB/);
    expect(withMode.stdout.match(/ok +capacity/g)).toHaveLength(1);
    expect(withMode.stdout).not.toMatch(/CONFIG SET|COATCHECK_REDIS_REPLICAS|vote|three primaries/);
  });

  it("the doctor fails if INFO omits the memory in use", async () => {
    const { service, env } = await start();
    service.info["used_memory"] = undefined;

    const { code, stdout } = await runCli(["doctor"], env);

    expect(code).toBe(1);
    expect(stdout).toMatch(/refuse +maxmemory .*used_memory is unknown/);
  });

  it("the doctor reports a database that is full below the limit", async () => {
    const { service, env } = await start();
    for (const { admin } of service.primaries.slice(-1)) await admin.config("SET", "maxmemory", 1);

    const { stdout } = await runCli(["doctor"], env);

    expect(stdout).toMatch(/warn +capacity .*out of memory.* lower COATCHECK_REDIS_ENTERPRISE/);
  });

  it("a logout reaches a watcher, and claims neither a bound nor replication", async () => {
    const { env } = await start();
    const { api, address, child } = await deployment.startAuthorityProcess({ env });
    const { token, session } = await eventually(() => api.create());
    const watcher = deployment.startCli(["watch", "--target", address]);
    await eventually(async () => {
      await api.revokeSubject({ subject: "is-watching" });
      return watcher.stdout.includes("is-watching");
    });

    const target = { $case: "token", value: token } as const;
    const revoked = await api.revoke({ target, propagation: Propagation.REPLICATED });

    expect(revoked.achieved).toBe(Propagation.COMMITTED);
    expect(revoked.effectiveWithin).toBeUndefined();
    expect(child.stdout).toContain("no staleness bound if Redis fails over");
    await eventually(() => watcher.stdout.includes(String(session?.sessionId)));
  });

  it("coatcheck restore applies a journal to an imported backup", async () => {
    const { service, env } = await start();
    const journalPath = deployment.folder();
    const before = await startInstance(service, { journalPath });
    const tokens = await logIn(before, 40);
    await service.replicate();
    await logOut(before, tokens.slice(8));
    await before.close();
    await service.failOver("the same process");

    const unset = await runCli(["restore", "--journal", journalPath], {
      ...env,
      COATCHECK_REDIS_ENTERPRISE: "off",
    });
    service.info["used_memory"] = undefined;
    const run = await runCli(["restore", "--journal", journalPath], env);

    expect(unset.stderr).toMatch(/forbids a command in scripts.* set COATCHECK_REDIS_ENTERPRISE/);
    expect(run).toMatchObject({ code: 0, stdout: expect.stringMatching(/applied\W+32/) as string });
    expect(await countValid(await startInstance(service), tokens)).toBe(8);
  });
});
