import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { Redis } from "ioredis";

import type { AuthorityProcess } from "../../test/kit/deployment/authority-process.js";
import { freePort } from "../../test/kit/process/free-port.js";
import { startRedis as startRedisServer } from "../../test/kit/redis/start-redis.js";
import { type BuildOptions, startBuilt } from "./builds.js";
import type { Bench } from "./scenario.js";

/** A Redis of one scenario, which keeps nothing on disk. */
export interface BenchRedis {
  readonly url: string;
  readonly port: number;
  readonly pid: number;
  readonly admin: Redis;
}

/** Starts a Redis that ends with the scenario. `config` has directives as in redis.conf. */
export async function startRedis(
  bench: Bench,
  config: Readonly<Record<string, string>> = {},
): Promise<BenchRedis> {
  const server = await startRedisServer({ config });
  const admin = new Redis(server.url);
  bench.defer(async () => {
    admin.disconnect();
    await server.close();
  });
  return { url: server.url, port: server.port, pid: server.pid, admin };
}

/** The settings of an authority instance. */
export interface AuthorityOptions extends BuildOptions {
  /** The name of its CPU profile. @default its port */
  readonly name?: string;
  readonly port?: number;
  readonly env?: Readonly<Record<string, string>>;
  /** The content of the configuration file, except for `limits`. */
  readonly config?: object;
  /** Overrides `PATIENT`. A value of `undefined` selects the product's default. */
  readonly limits?: Readonly<Record<string, string | number | undefined>>;
  readonly nodeArgs?: readonly string[];
}

/**
 * Both overload checks stay enabled, so their cost is measured, but a brief stall cannot trip them.
 */
const PATIENT = { store_wait_max: "10s", event_loop_delay_max: "1m" };

/** Starts a compiled authority instance, which is stopped when the scenario ends. */
export async function startAuthority(
  bench: Bench,
  redis: Pick<BenchRedis, "url">,
  options: AuthorityOptions = {},
): Promise<AuthorityProcess> {
  const port = options.port ?? (await freePort());
  const address = `127.0.0.1:${port}`;
  const configPath = join(bench.folder, `authority-${port}.yaml`);
  writeFileSync(
    configPath,
    JSON.stringify({ ...options.config, limits: { ...PATIENT, ...options.limits } }),
  );
  const { profileFolder } = bench;
  const profiling =
    profileFolder === undefined
      ? []
      : [
          "--cpu-prof",
          `--cpu-prof-dir=${profileFolder}`,
          `--cpu-prof-name=${options.name ?? port}.cpuprofile`,
        ];
  // Settings from the user's environment would change the measurement.
  const inherited = Object.keys(process.env).filter((name) => /^(COATCHECK|OTEL)_/.test(name));
  const child = startBuilt(bench, "server/src/main.ts", {
    build: options.build,
    nodeArgs: [...profiling, ...(options.nodeArgs ?? [])],
    env: {
      ...Object.fromEntries(inherited.map((name) => [name, undefined])),
      NODE_ENV: "production",
      COATCHECK_LISTEN: address,
      COATCHECK_REDIS_URL: redis.url,
      COATCHECK_DANGEROUS_REDIS: "1",
      COATCHECK_LOG_LEVEL: "warn",
      COATCHECK_CONFIG: configPath,
      ...options.env,
    },
  });
  // Node writes a profile only at an orderly exit.
  if (profileFolder !== undefined) bench.defer(async () => await child.kill("SIGTERM"));
  await child.waitForLine(/listens on/);
  return { child, port, address };
}
