import { Redis } from "ioredis";

import { type AuthorityProcess, Deployment } from "../../test/kit/deployment/deployment.ts";
import { freePort } from "../../test/kit/process/free-port.ts";
import { startBuilt } from "./builds.ts";
import type { Bench } from "./scenario.ts";

/** Returns a deployment that stops with the scenario, in order with its other clean-up steps. */
export function deploymentOf({ defer }: Bench): Deployment {
  return Object.assign(new Deployment(), { defer });
}

/** The Redis of one scenario. By default, it persists nothing. */
export interface BenchRedis {
  readonly url: string;
  readonly port: number;
  readonly pid: number;
  readonly admin: Redis;
}

/** The persistence that the manual recommends, for `startRedis`. */
export const APPEND_ONLY = { appendonly: "yes", appendfsync: "everysec" };

/** Starts a Redis that ends with the scenario. `config` has directives as in redis.conf. */
export async function startRedis(
  bench: Bench,
  config: Readonly<Record<string, string>> = {},
): Promise<BenchRedis> {
  const { url, port, pid } = await deploymentOf(bench).startRedis({ config });
  // The kit's own connection would wait forever if Redis crashed.
  const admin = new Redis(url);
  bench.defer(admin.disconnect.bind(admin));
  return { url, port, pid, admin };
}

export interface AuthorityOptions {
  /** The name of its CPU profile. @default its port */
  readonly name?: string;
  readonly port?: number;
  readonly env?: Readonly<Record<string, string>>;
  /** The content of the configuration file, except for `limits`. */
  readonly config?: object;
  /** Overrides `RELAXED_LIMITS`. A value of `undefined` selects the product's default. */
  readonly limits?: Readonly<Record<string, string | number | undefined>>;
  readonly nodeArgs?: readonly string[];
}

/**
 * Both overload checks stay enabled, so their cost is measured, but a brief stall cannot trip them.
 */
export const RELAXED_LIMITS = { store_wait_max: "10s", event_loop_delay_max: "1m" };

/** Starts a compiled authority instance, which is stopped when the scenario ends. */
export async function startAuthority(
  bench: Bench,
  redis: Pick<BenchRedis, "url">,
  options: AuthorityOptions = {},
): Promise<AuthorityProcess> {
  const port = options.port ?? (await freePort());
  const instance = await deploymentOf(bench).startAuthorityProcess({
    port,
    redisUrl: redis.url,
    // Scenarios read keys under the default prefix, and its length affects Redis memory.
    namespace: "cc:",
    configuration: { ...options.config, limits: { ...RELAXED_LIMITS, ...options.limits } },
    spawn: ({ env }) =>
      startBuilt(bench, "server/src/main.ts", {
        nodeArgs: [...profileFlags(bench, options.name ?? port), ...(options.nodeArgs ?? [])],
        env: { ...cleanEnvironment(), ...env, ...options.env },
      }),
  });
  // Node writes a profile only at an orderly exit.
  if (bench.profileFolder !== undefined) bench.defer(() => instance.child.kill("SIGTERM"));
  return instance;
}

/** Returns the variables that hide the user's own settings, which would change a measurement. */
export function cleanEnvironment(): Record<string, string | undefined> {
  const inherited = Object.keys(process.env).filter((name) => /^(COATCHECK|OTEL)_/.test(name));
  return {
    ...Object.fromEntries(inherited.map((name) => [name, undefined])),
    NODE_ENV: "production",
  };
}

/** Returns the Node flags that record a CPU profile, or none without `--profile`. */
export function profileFlags({ profileFolder }: Bench, name: string | number): string[] {
  if (profileFolder === undefined) return [];
  return ["--cpu-prof", `--cpu-prof-dir=${profileFolder}`, `--cpu-prof-name=${name}.cpuprofile`];
}
