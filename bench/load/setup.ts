import assert from "node:assert/strict";
import { appendFileSync, mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseEnv } from "node:util";

import { Redis } from "ioredis";

import { type Child, startProcess } from "../../test/kit/process/child.ts";
import { freePort } from "../../test/kit/process/free-port.ts";
import { REDIS_PROGRAM } from "../../test/kit/redis/program.ts";
import { eventually } from "../../test/kit/time/eventually.ts";
import { startBuilt } from "../runner/builds.ts";
import type { Bench } from "../runner/scenario.ts";
import {
  type BenchRedis,
  cleanEnvironment,
  profileFlags,
  RELAXED_LIMITS,
} from "../runner/servers.ts";

export type Variables = Readonly<Record<string, string | undefined>>;

/** An authority instance and its Redis, run from the files that `coatcheck init` writes. */
export interface Setup {
  readonly child: Child;
  readonly redis: BenchRedis;
  readonly directory: string;
  /** Returns a caller's `COATCHECK_TARGET` and the variables that name its certificate files. */
  readonly caller: (name: "login" | "orders" | "operator" | "load-test") => Variables;
  /** The variables of the instance. */
  readonly variables: Variables;
  /** Starts the instance again after `child` has ended, without waiting for it to be ready. */
  readonly startInstance: () => Child;
}

export const SETUP_NOTE =
  "The authority and its Redis run from the files of `coatcheck init`: callers with mutual TLS, a Redis ACL, an append-only file, a revocation journal and the default L. Only the rate limits for logins and changes are raised.";

const RATE_LIMITS = Object.fromEntries(
  ["creates", "changes"].flatMap((calls) =>
    ["caller", "tenant"].map((scope) => [`${calls}_per_${scope}_max`, 100_000_000]),
  ),
);

/** Only a full run has the default timeouts, because the others may share a busy machine. */
export function hasDefaultTimeouts({ quick, profileFolder }: Bench): boolean {
  return !quick && profileFolder === undefined;
}

interface SetupOptions {
  /** The name of the instance's CPU profile. */
  readonly name?: string;
  /** Changes the files of `init` before anything starts. */
  readonly edit?: (directory: string) => void | Promise<void>;
}

/** Starts a setup that ends with the scenario. */
export async function startSetup(
  bench: Bench,
  { name = "server", edit }: SetupOptions = {},
): Promise<Setup> {
  const directory = mkdtempSync(join(bench.folder, "setup-"));
  const [port, healthPort, redisPort] = [await freePort(), await freePort(), await freePort()];
  const ports = [`--ports=${port}`, `--health-ports=${healthPort}`, `--redis-port=${redisPort}`];
  const init = startBuilt(bench, "server/src/cli/coatcheck.ts", {
    args: ["init", directory, "--load-test", ...ports],
  });
  assert.equal((await init.exited).code, 0, init.stderr);
  const limits = { ...RATE_LIMITS, ...(!hasDefaultTimeouts(bench) && RELAXED_LIMITS) };
  appendFileSync(join(directory, "coatcheck.yaml"), `limits: ${JSON.stringify(limits)}\n`);
  await edit?.(directory);
  function variablesOf(file: string): Variables {
    return { ...parseEnv(readFileSync(join(directory, `${file}.env`), "utf8")) };
  }

  const redis = await startRedisOf(bench, directory, redisPort);
  const variables = variablesOf("authority-1");
  function startInstance(): Child {
    return startBuilt(bench, "server/src/cli/coatcheck.ts", {
      args: ["serve"],
      nodeArgs: profileFlags(bench, name),
      env: { ...cleanEnvironment(), ...variables },
    });
  }
  const child = startInstance();
  // Node writes a profile only at an orderly exit.
  if (bench.profileFolder !== undefined) bench.defer(() => child.kill("SIGTERM"));
  const readiness = `http://127.0.0.1:${healthPort}/readyz`;
  await eventually(async () => child.hasEnded || (await fetch(readiness)).ok, {
    timeoutMs: 120_000,
  });
  assert(!child.hasEnded, child.stderr);
  return { child, redis, directory, caller: variablesOf, variables, startInstance };
}

async function startRedisOf(bench: Bench, directory: string, port: number): Promise<BenchRedis> {
  const server = startProcess(REDIS_PROGRAM, [join(directory, "redis.conf")]);
  bench.defer(() => server.kill());
  await server.waitForLine(/Ready to accept connections/);
  const password = readFileSync(join(directory, "secrets/redis-admin.password"), "utf8").trim();
  const url = `redis://admin:${password}@127.0.0.1:${port}`;
  const admin = new Redis(url);
  bench.defer(admin.disconnect.bind(admin));
  return { url, port, pid: server.pid, admin };
}
