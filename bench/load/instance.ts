import { mkdtempSync } from "node:fs";
import { join } from "node:path";

import { connect } from "#server/cli/common/connection.ts";
import type { LoadTarget } from "#server/cli/load/seed-load.ts";

import type { Bench } from "../runner/scenario.ts";
import { type SeededSession, seedSessions, TENANT } from "../runner/seed.ts";
import {
  type AuthorityOptions,
  type BenchRedis,
  startAuthority,
  startRedis,
} from "../runner/servers.ts";

/** An authority instance and its Redis, ready for either load generator. */
export interface BenchInstance extends LoadTarget, Awaited<ReturnType<typeof startAuthority>> {
  readonly redis: BenchRedis;
  readonly processes: { readonly server: number; readonly Redis: number };
}

interface InstanceOptions extends AuthorityOptions {
  /** @default a Redis of its own */
  readonly redis?: BenchRedis;
}

/** Starts an authority instance and connects to it. */
export async function startInstance(
  bench: Bench,
  settings: InstanceOptions = {},
): Promise<BenchInstance> {
  const redis = settings.redis ?? (await startRedis(bench));
  const authority = await startAuthority(bench, redis, { name: "server", ...settings });
  const options = { target: authority.address };
  const connection = connect(options);
  bench.defer(() => {
    connection.close();
  });
  return {
    ...authority,
    redis,
    options,
    connection,
    tenantId: TENANT,
    folder: mkdtempSync(join(bench.folder, "ghz-")),
    processes: { server: authority.child.pid, Redis: redis.pid },
  };
}

/** Creates the hot set: 1,000 sessions. */
export async function seedHotSet(
  bench: Bench,
  { address }: BenchInstance,
): Promise<SeededSession[]> {
  bench.progress("seeding");
  return await seedSessions(address, bench.quick ? 100 : 1_000);
}

/** The length of a round in seconds. A warm-up is long enough for V8 to optimize the hot code. */
export function roundSeconds(bench: Bench, { isWarmUp }: { isWarmUp: boolean }): number {
  if (bench.quick) return 0.3;
  return isWarmUp ? 4 : 2;
}
