// Redis only: routine backups and snapshots do not disturb the single-node setups that we ship.

import { execFile } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { Redis } from "ioredis";
import { describe, expect, it, onTestFinished } from "vitest";
import { parse } from "yaml";

import { deployment } from "../../kit/deployment/vitest.ts";
import { docsCodeBlock } from "../../kit/docs/code-blocks.ts";
import { ROOT, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { type CliResult, runCli } from "../../kit/process/run-cli.ts";
import { REDIS_PROGRAM } from "../../kit/redis/program.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";

/** A Redis node with an authority instance. */
interface Setup {
  readonly adminUrl: string;
  readonly dataPath: string;
  readonly run: (caller: string, line: string) => Promise<CliResult>;
}

interface Compose {
  readonly "x-authority": { readonly environment: Readonly<Record<string, string>> };
  readonly services: { readonly redis: { readonly command: readonly string[] } };
}

async function fromInit(): Promise<Setup> {
  const directory = deployment.folder();
  const [port, healthPort, redisPort] = [await freePort(), await freePort(), await freePort()];
  const ports = `--ports ${port} --health-ports ${healthPort} --redis-port ${redisPort}`;
  await runCli(["init", directory, ...ports.split(" ")]);
  const args = ["serve", "--env", join(directory, "authority-1.env")];
  deployment.adopt(startProcess(REDIS_PROGRAM, [join(directory, "redis.conf")]));
  deployment.startChild("server/src/cli/coatcheck.ts", { args });
  const password = readFileSync(join(directory, "secrets/redis-admin.password"), "utf8").trim();
  return {
    adminUrl: `redis://admin:${password}@127.0.0.1:${redisPort}`,
    dataPath: join(directory, "data/redis"),
    run: (caller, line) => runCli([...line.split(" "), "--env", join(directory, `${caller}.env`)]),
  };
}

/** Uses the Compose file's Redis options and declaration, without Docker. */
async function fromCompose(): Promise<Setup> {
  const compose = parse(readFileSync(`${ROOT}docker-compose.yml`, "utf8")) as Compose;
  const options = compose.services.redis.command.join(" ").matchAll(/--(\S+) ([^\s$]+(?: \d+)*)/g);
  const config = Object.fromEntries([...options].map(([, name = "", value = ""]) => [name, value]));
  const redis = await deployment.startRedis({ config });
  return await serve(redis, compose["x-authority"].environment["COATCHECK_REDIS_REPLICAS"]);
}

async function serve(redis: RedisServer, replicas?: string): Promise<Setup> {
  const env = { COATCHECK_REDIS_REPLICAS: replicas };
  const { address } = await deployment.startAuthorityProcess({ redisUrl: redis.url, env });
  return {
    adminUrl: redis.url,
    dataPath: redis.folder,
    run: (_caller, line) => runCli([...line.split(" "), "--target", address]),
  };
}

/** Creates a session for ada, and returns an administrator's connection to Redis. */
async function logIn({ adminUrl, run }: Setup): Promise<Redis> {
  expect(await run("login", "sessions create acme ada --wait=2m")).toMatchObject({ code: 0 });
  const admin = new Redis(adminUrl);
  onTestFinished(() => {
    admin.disconnect();
  });
  return admin;
}

async function backUp({ adminUrl, dataPath }: Setup): Promise<void> {
  await promisify(execFile)("sh", ["-ec", docsCodeBlock("backup.md", "--rdb")], {
    cwd: dataPath,
    env: { ...process.env, REDIS_ADMIN_URL: adminUrl },
  });
}

describe.each([
  ["init", fromInit],
  ["Compose", fromCompose],
])("the setup from %s", (_name, start) => {
  it("erases a subject after a backup, without waiting for a Redis replica", async () => {
    const setup = await start();
    const admin = await logIn(setup);
    await backUp(setup);

    const { code, stdout } = await setup.run("operator", "subjects erase acme ada --yes --json");

    // The first round of the wait finds that the node is alone.
    expect(/cmdstat_wait:calls=(\d+)/.exec(await admin.info("commandstats"))?.[1]).toBe("1");
    expect(code).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({ sessions_erased: 1 });
  });

  it("takes hourly snapshots, and logs a user out after one has failed", async () => {
    const setup = await start();
    const admin = await logIn(setup);
    expect(await admin.config("GET", "save")).toEqual(["save", "3600 1"]);
    mkdirSync(join(setup.dataPath, "dump.rdb/blocked"), { recursive: true });
    await admin.bgsave();
    await eventually(async () => (await admin.info()).includes("rdb_last_bgsave_status:err"));

    const logout = await setup.run("operator", "sessions revoke-subject acme ada");

    expect(logout).toMatchObject({ code: 0, stderr: "" });
  });
});

it("reports an erasure before its deadline if Redis stalls in the wait for an undeclared replica", async () => {
  const redis = await deployment.startRedis();
  const setup = await serve(redis);
  const admin = await logIn(setup);
  await backUp(setup);

  const erasing = setup.run("operator", "subjects erase acme ada --yes --json");
  await eventually(async () => (await admin.info("commandstats")).includes("cmdstat_wait:"));
  await admin.client("PAUSE", 60_000, "WRITE");

  const { code, stdout, stderr } = await erasing;
  expect(code, stderr).toBe(0);
  expect(JSON.parse(stdout)).toMatchObject({ sessions_erased: 1, reached: "committed" });
});
