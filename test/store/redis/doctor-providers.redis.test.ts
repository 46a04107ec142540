// Runs the doctor and the authority on a Redis with the restrictions of the providers in
// docs/operations/redis-providers.md.

import { systemClock } from "#server/base/clock.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { Propagation, ValidationOutcome } from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { HealthClient } from "../../kit/clients/health.ts";
import { freshNamespace } from "../../kit/deployment/deployment.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Rewrite, rewriteCommands } from "../../kit/network/resp.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { withLeastPrivilege } from "../../kit/redis/acl.ts";
import { beforeScriptCalls, editInfo, withoutCommands } from "../../kit/redis/provider-rewrites.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";

const SAFE = { appendonly: "yes", maxmemory: "64mb" };
const ADMINISTRATIVE = [
  "BGREWRITEAOF",
  "BGSAVE",
  "CONFIG",
  "DEBUG",
  "MIGRATE",
  "REPLICAOF",
  "SAVE",
  "SHUTDOWN",
];

async function startAuthority(url: string, options: Partial<RedisStoreOptions> = {}) {
  const log = new CollectedLog();
  const redis = { ...options, url, log, dangerousRedis: false };
  const { address, api } = await deployment.startAuthority({
    ...PRODUCTION_TIMING.authority,
    redis,
  });
  const health = deployment.use(new HealthClient(address, credentials.createInsecure()));
  return { api, health, logged: () => log.entries.map(({ message }) => message).join("\n") };
}

/** Starts an authority process, and returns a function that logs a new session out. */
async function startRevoking(redisUrl: string, env: Readonly<Record<string, string>>) {
  const { api } = await deployment.startAuthorityProcess({
    redisUrl,
    namespace: freshNamespace(),
    env,
  });
  return async (propagation: Propagation) => {
    const { token } = await eventually(() => api.create());
    const revoked = await api.revoke({ target: { $case: "token", value: token }, propagation });
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.REVOKED);
    return revoked;
  };
}

/** Returns the doctor's findings by check, each as "<level>: <detail>". */
async function diagnose(url: string, options = {}): Promise<Readonly<Record<string, string>>> {
  const findings = await inspectRedis({
    url,
    namespace: "tdoctor:",
    clock: systemClock,
    ...options,
  });
  return Object.fromEntries(
    findings.map(({ check, level, detail }) => [check, `${level}: ${detail}`]),
  );
}

async function startProviderProxy(server: RedisServer, rewrite: Rewrite): Promise<string> {
  return (await deployment.startProxy(server, { transform: rewriteCommands(rewrite) })).redisUrl;
}

async function startBehind(rewrite: Rewrite, config = {}): Promise<string> {
  return await startProviderProxy(
    await deployment.startRedis({ config: { ...SAFE, ...config } }),
    rewrite,
  );
}

describe("an emulated provider", () => {
  it.each([
    ["ElastiCache", ["SLAVEOF", "SYNC"]],
    ["Memorystore", ["ACL", "CLIENT", "CLUSTER", "COMMAND", "LASTSAVE", "MONITOR", "OBJECT"]],
  ])("%s serves sessions with a bound if its replica is declared", async (_name, blocked) => {
    const server = await deployment.startRedis({
      config: withoutCommands(...ADMINISTRATIVE, ...blocked),
    });
    await deployment.startRedis({ replicaOf: server });
    const replicas = { total: 1, required: 1, maxLagMs: 3_000 };
    const { api } = await startAuthority(server.url, { replicas });
    const { token } = await api.create();
    const target = { $case: "token", value: token } as const;

    const revoked = await api.revoke({ target });
    const repeated = await api.revoke({ target, propagation: Propagation.REPLICATED });

    expect(revoked.effectiveWithin).toEqual({ seconds: 8n, nanos: 3_000_000 });
    expect(repeated.achieved).toBe(Propagation.REPLICATED);
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.REVOKED);
    const findings = await diagnose(server.url, { replicas });
    expect(findings["replicas"]).toMatch(/^ok: .* within 5000 ms$/);
    expect(Object.values(findings)).not.toContainEqual(expect.stringMatching(/^refuse/));
  });

  it("Memorystore keeps the bound while maintenance replaces its replica", async () => {
    const server = await deployment.startRedis({ config: withoutCommands(...ADMINISTRATIVE) });
    const old = await deployment.startRedis({ replicaOf: server });
    const declared = { COATCHECK_REDIS_REPLICAS: "1" };
    const [revoke, revokeWithoutOptIn] = await Promise.all([
      startRevoking(server.url, { ...declared, COATCHECK_REDIS_TEMPORARY_REPLICAS: "1" }),
      startRevoking(server.url, declared),
    ]);

    await deployment.startRedis({ replicaOf: server });
    const during = await revoke(Propagation.REPLICATED);
    await revokeWithoutOptIn(Propagation.REPLICATED);
    await old.kill();
    const after = await revoke(Propagation.REPLICATED);

    expect([during, after]).toMatchObject([
      { achieved: Propagation.REPLICATED, effectiveWithin: expect.anything() as unknown },
      { achieved: Propagation.REPLICATED, effectiveWithin: expect.anything() as unknown },
    ]);
    expect((await revoke(Propagation.COMMITTED)).effectiveWithin?.seconds).toBe(8n);
    expect((await revokeWithoutOptIn(Propagation.COMMITTED)).effectiveWithin).toBeUndefined();
  });

  it("a durable service needs neither replica proofs nor WAIT", async () => {
    // Its replicas follow a transaction log, so the primary may list some that never acknowledge.
    const server = await deployment.startRedis({
      config: withoutCommands(...ADMINISTRATIVE, "WAIT"),
    });
    (await deployment.startRedis({ replicaOf: server })).pause();
    const env = { COATCHECK_REDIS_DURABILITY: "synchronous", COATCHECK_MAX_STALENESS: "1s" };
    const revoke = await startRevoking(server.url, env);

    const committed = await revoke(Propagation.COMMITTED);
    const replicated = await revoke(Propagation.REPLICATED);
    const everywhere = await revoke(Propagation.EVERYWHERE);
    const doctor = await runCli(["doctor"], { ...env, COATCHECK_REDIS_URL: server.url });

    expect(committed.effectiveWithin).toEqual({ seconds: 1n, nanos: 1_000_000 });
    expect(replicated.achieved).toBe(Propagation.REPLICATED);
    expect(everywhere.achieved).toBe(Propagation.EVERYWHERE);
    expect(doctor.code).toBe(0);
    expect(doctor.stdout).toMatch(/ok +persistence/);
    expect(doctor.stdout).toMatch(/ok +replicas/);
  });

  it("a self-managed Redis that is declared durable gets a warning", async () => {
    const server = await deployment.startRedis({ config: SAFE });

    const { stdout } = await runCli(["doctor"], {
      COATCHECK_REDIS_URL: server.url,
      COATCHECK_REDIS_DURABILITY: "synchronous",
    });

    expect(stdout).toMatch(/warn +replicas +.* as a self-managed Redis does/);
  });
});

describe("a Redis that cannot run Coatcheck's scripts", () => {
  // Redis forbids AUTH in scripts, so this gives INFO the real error while the ACL allows it.
  const noInfo = beforeScriptCalls("if words[1] == 'INFO' then words[1] = 'AUTH' end");
  const noTime = beforeScriptCalls("if words[1] == 'TIME' then real.call('AUTH', '-') end");
  function needsKeys(words: readonly string[]): readonly string[] {
    const refusal = "return { err = 'ERR Lua scripts without any input keys are not supported.' }";
    return words[0] === "eval" && words[2] === "0" ? ["eval", refusal, "0"] : words;
  }

  it("makes the doctor exit 1 and the authority log it if INFO is forbidden in scripts", async () => {
    const server = await deployment.startRedis({ config: SAFE });
    const url = await startProviderProxy(server, noInfo);

    const run = await runCli(["doctor"], { COATCHECK_REDIS_URL: url });
    expect(await server.admin.info("persistence")).toContain("rdb_changes_since_last_save:0\r");
    const { health, logged } = await startAuthority(url);

    expect(run.code).toBe(1);
    expect(run.stdout).toMatch(/refuse +scripts +this Redis does not support INFO in scripts, so/);
    expect(run.stdout).toMatch(/ok +permissions/);
    await eventually(() => logged().includes("this Redis does not support INFO in scripts, so"));
    expect(await health.check("")).toBe("NOT_SERVING");
  });

  it.each<[string, Rewrite, object?]>([
    [
      "undeclared keys in scripts",
      beforeScriptCalls(
        "if words[1] == 'EXISTS' and #KEYS == 0 then return { err = 'script tried accessing undeclared key' } end",
      ),
    ],
    [
      "the field master_replid of INFO replication",
      beforeScriptCalls(
        "if words[2] == 'replication' then return '# Replication\\r\\nrole:master' end",
      ),
    ],
    // The refusal ends the whole script, even inside `redis.pcall`.
    ["TIME in scripts", noTime],
    // ElastiCache Serverless also refuses a script without keys.
    ["TIME in scripts", (words) => noTime(needsKeys(words))],
    ["EVAL without keys, or redis.acl_check_cmd", needsKeys],
    // Redis 6 fails to compile the first line.
    ["EVAL with #!lua flags", (words) => words.map((word) => word.replace(/^#!lua/, " $&"))],
    ["XADD in scripts", (words) => words, withoutCommands("XADD", "PFADD")],
  ])("is refused by the doctor for lacking %s", async (missing, rewrite, config = {}) => {
    const findings = await diagnose(await startBehind(rewrite, config));

    expect(findings["scripts"]).toContain(`refuse: this Redis does not support ${missing}, so`);
  });

  it("is not confused with an ACL that denies INFO", async () => {
    const server = await deployment.startRedis({ config: SAFE });
    const url = await withLeastPrivilege(server.url);
    await server.admin.call("ACL", "SETUSER", "coatcheck", "-info");

    const findings = await diagnose(url);

    expect(findings["permissions"]).toMatch(/^refuse: .* ACL SETUSER coatcheck \+info$/);
    expect(findings["scripts"]).toMatch(/^ok/);
  });
});

describe("without CONFIG GET", () => {
  it("the doctor advises a grant if the ACL denies it, and the grant helps", async () => {
    const server = await deployment.startRedis({ config: SAFE });
    const url = await withLeastPrivilege(server.url);

    const before = await diagnose(url);
    await server.admin.call("ACL", "SETUSER", "coatcheck", "+config|get");
    const after = await diagnose(url);

    for (const check of ["persistence", "listpack", "debug-command"]) {
      expect(before[check]).toContain("Grant the Redis user +config|get");
      expect(after[check]).not.toContain("is unknown");
    }
  });

  it("neither the doctor nor the log advises a grant if the server blocks it", async () => {
    const { url } = await deployment.startRedis({
      config: { ...SAFE, ...withoutCommands("CONFIG") },
    });

    const findings = await diagnose(url);
    const { logged } = await startAuthority(url);

    for (const check of ["persistence", "listpack", "debug-command"]) {
      expect(findings[check]).toMatch(/^warn: .* No ACL grant can help, so check/);
    }
    expect(logged()).toContain("No ACL grant can help, so check");
    expect(JSON.stringify(findings) + logged()).not.toContain("+config|get");
  });

  it("the doctor warns that min-replicas-to-write defeats the vote", async () => {
    const server = await deployment.startRedis();
    await deployment.startRedis({ replicaOf: server });
    const url = await withLeastPrivilege(server.url);

    const without = await diagnose(url, { needsVotes: true });
    await server.admin.config("SET", "min-replicas-to-write", "1");
    const withSetting = await diagnose(url, { needsVotes: true });

    expect(without["replicas"]).toMatch(/^ok: .* no Redis replica is required/);
    expect(withSetting["replicas"]).toMatch(/^warn: .* min-replicas-to-write only turns the loss/);
  });
});

describe("the doctor reports as unknown", () => {
  it.each(["denied", "removed", "empty"])("the settings if CONFIG is %s", async (kind) => {
    const server = await deployment.startRedis({
      config: {
        save: "900 1",
        "min-replicas-to-write": "1",
        ...(kind === "removed" ? withoutCommands("CONFIG") : {}),
      },
    });
    await deployment.startRedis({ replicaOf: server });
    let url = kind === "denied" ? await withLeastPrivilege(server.url) : server.url;
    if (kind === "empty") {
      url = await startProviderProxy(server, (words) =>
        words[0] === "config" ? ["CONFIG", "GET", "no-such-setting"] : words,
      );
    }

    expect(await diagnose(url)).toMatchObject({
      persistence: expect.stringMatching(/^warn: .* save is unknown/) as string,
      replicas: expect.stringMatching(/^warn: min-replicas-to-write is unknown/) as string,
      listpack: expect.stringMatching(/^warn: hash-max-listpack-value is unknown/) as string,
      "debug-command": expect.stringMatching(/^warn: enable-debug-command is unknown/) as string,
    });
  });

  it("the values that INFO omits", async () => {
    const url = await startBehind(editInfo("\n[acmrv][%w_]+:[^\r]*\r", ""));

    const findings = await diagnose(url);

    for (const check of [
      "version",
      "role",
      "eviction-policy",
      "maxmemory",
      "persistence",
      "replicas",
    ]) {
      expect(findings[check]).toContain("is unknown (INFO does not report it)");
    }
  });
});

describe("COATCHECK_REDIS_SKIP_CHECKS", () => {
  it("overrides a provider's low version number, but not the eviction check", async () => {
    const server = await deployment.startRedis({
      config: { ...SAFE, "maxmemory-policy": "volatile-lru" },
    });
    const url = await startProviderProxy(server, editInfo("_version:[%d.]+", "_version:7.2.4"));
    const env = {
      COATCHECK_REDIS_URL: url,
      COATCHECK_LISTEN: "127.0.0.1:0",
      COATCHECK_REDIS_SKIP_CHECKS: "version",
    };

    await expect(startAuthority(url, { skippedChecks: ["version"] })).rejects.toThrow(
      /^[^\n]+\n {2}eviction-policy: [^\n]+\n.* COATCHECK_REDIS_SKIP_CHECKS=version,eviction-policy$/,
    );
    await server.admin.config("SET", "maxmemory-policy", "noeviction");
    await expect(startAuthority(url)).rejects.toThrow(/ COATCHECK_REDIS_SKIP_CHECKS=version$/);
    const child = deployment.startChild("server/src/main.ts", { env });
    const [run] = await Promise.all([runCli(["doctor"], env), child.waitForLine(/listens on/)]);
    await child.kill("SIGTERM");

    const overridden = /7\.2\.4 has known .* \(overridden by COATCHECK_REDIS_SKIP_CHECKS\)/;
    expect(child.stderr).toMatch(overridden);
    expect(run).toMatchObject({ code: 0, stdout: expect.stringMatching(overridden) as string });
  });

  it.each(["eviction-policy", "clock"])("overrides only the check %s", async (check) => {
    const server = await deployment.startRedis({
      config: { ...SAFE, "maxmemory-policy": "volatile-lru" },
    });
    const clock = { ...systemClock, wallMs: () => systemClock.wallMs() + 3_700_000 };
    const other = check === "clock" ? "eviction-policy" : "clock";

    const findings = await diagnose(server.url, { clock, skippedChecks: [check] });

    expect(findings[check]).toMatch(/^warn/);
    expect(findings[other]).toMatch(/^refuse/);
  });
});
