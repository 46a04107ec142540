// A Redis node or Sentinel that refuses connections because it is at `maxclients`.

import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import {
  type RedisAccess,
  runDoctor,
  runImporter,
  startStore,
  untilLogged,
  untilServing,
} from "../../kit/redis/clients.ts";
import type { RedisConfig, RedisServer } from "../../kit/redis/redis-server.ts";
import { tlsConfig } from "../../kit/redis/samples.ts";

/** Leaves only the admin's connection, and no capacity for another. */
async function fill({ admin }: RedisServer): Promise<void> {
  await admin.config("SET", "maxclients", "1");
  await admin.call("CLIENT", "KILL", "TYPE", "normal");
}

describe.each([
  { scheme: "redis", reason: "MAXCLIENTS", ofSentinel: "SENTINEL_MAXCLIENTS" },
  { scheme: "rediss", reason: "TLS_RESET", ofSentinel: "SENTINEL_TLS" },
])("at maxclients, with $scheme://", ({ scheme, reason, ofSentinel }) => {
  /** Returns the servers' directives for this scheme, and the clients' settings. */
  function transport(): { tls?: RedisConfig; caPath?: string } {
    if (scheme === "redis") return {};
    const ca = deployment.certificateAuthority();
    return { tls: { ...tlsConfig(ca, "IP:127.0.0.1"), "tls-auth-clients": "no" }, caPath: ca.path };
  }

  async function expectNamed(setup: RedisAccess, code: string): Promise<void> {
    const message = new RegExp(`\\b${code}\\b.*at maxclients`);
    await expect(runDoctor(setup)).rejects.toThrow(message);
    await expect(runImporter(setup)).rejects.toThrow(message);
    expect(await untilLogged((await startStore(setup)).log, code)).toContain("at maxclients");
  }

  /** Returns the address of a Sentinel whose only permitted connection is in use. */
  async function startFullSentinel(primary: RedisServer, tls?: RedisConfig): Promise<string> {
    const sentinel = await deployment.startRedis({
      config: { ...tls, maxclients: "1" },
      sentinelConf: [`sentinel monitor main 127.0.0.1 ${primary.announcedPort} 1`],
    });
    await sentinel.admin.ping();
    return `127.0.0.1:${sentinel.announcedPort}`;
  }

  it.each([
    ["no password", {}, "", ""],
    ["a password and a database", { requirepass: "hunter2" }, ":hunter2@", "/2"],
  ])("names it for a node with %s, and recovers", async (...[, config, login, database]) => {
    const { tls, caPath } = transport();
    const node = await deployment.startRedis({ config: { ...tls, ...config } });
    const setup = { url: `${scheme}://${login}127.0.0.1:${node.announcedPort}${database}`, caPath };
    const { store, log } = await startStore(setup);
    await untilServing(store);

    await fill(node);

    expect(await untilLogged(log, reason)).toContain("at maxclients");
    await expectNamed(setup, reason);
    await node.admin.config("SET", "maxclients", "100");
    expect(await untilServing(store)).toHaveLength(16);
  });

  it("names it for the primary behind a Sentinel", async () => {
    const { tls, caPath } = transport();
    const redis = await deployment.startRedis({ topology: "sentinel", ...(tls && { tls }) });

    await fill(redis.servers[0]);

    await expectNamed({ url: redis.url, caPath }, reason);
  });

  it("names it for the only Sentinel, and in the doctor's finding for one of two", async () => {
    const { tls, caPath } = transport();
    const redis = await deployment.startRedis({ topology: "sentinel", ...(tls && { tls }) });
    const full = await startFullSentinel(redis.servers[0], tls);

    await expectNamed({ url: `${scheme}+sentinel://${full}/main`, caPath }, ofSentinel);
    const findings = await runDoctor({ url: redis.url.replace("//", `//${full},`), caPath });
    expect(findings.find(({ check }) => check === "sentinels")?.detail).toMatch(
      new RegExp(`${full}: [^(]*at maxclients[^(]*\\(${ofSentinel}\\)`),
    );
  });

  it("names it for a cluster's node, whether or not the URL lists it", async () => {
    const { tls, caPath } = transport();
    const config = { ...tls, ...(tls && { "tls-cluster": "yes" }) };
    const { servers } = await deployment.startRedis({ topology: "cluster", primaries: 2, config });

    await fill(servers[0]);

    for (const { announcedPort } of servers) {
      await expectNamed({ url: `${scheme}+cluster://127.0.0.1:${announcedPort}`, caPath }, reason);
    }
  });
});

it("makes the doctor exit with code 3, with maxclients as the only cause", async () => {
  const node = await deployment.startRedis({ config: { requirepass: "hunter2" } });
  await fill(node);

  const run = await runCli(["doctor"], { COATCHECK_REDIS_URL: node.url });

  expect(run.code).toBe(3);
  expect(run.stderr).toMatch(/^Cannot reach Redis \(MAXCLIENTS\): .* it is at maxclients/);
  expect(run.stderr).not.toMatch(/TLS|network|hunter2/);
});
