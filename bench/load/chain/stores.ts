// Observes and stalls the Redis processes of chains.

import { createHash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { loadScript } from "#server/store/redis/scripts/script-loader.ts";

import type { Figure } from "../../runner/scenario.ts";
import { cost } from "../../runner/statistics.ts";
import { commandsDuring, type RedisCommand } from "../monitor.ts";
import type { Variant } from "./guards.ts";
import type { Chain } from "./start.ts";
import type { Click } from "./users.ts";

/** Lists the commands that each variant's Redis receives during `work`, which costs Redis CPU time. */
export async function storeCommandsDuring(
  [chain, ...others]: readonly Chain[],
  work: () => Promise<unknown>,
): Promise<Map<Variant, RedisCommand[]>> {
  if (chain === undefined) {
    await work();
    return new Map();
  }
  if (chain.redis === undefined) return await storeCommandsDuring(others, work);
  let rest = new Map<Variant, RedisCommand[]>();
  const own = await commandsDuring(chain.redis, async () => {
    rest = await storeCommandsDuring(others, work);
  });
  return new Map([[chain.variant, own], ...rest]);
}

/** Returns the number of sessions for each command that reads any. */
export function sessionsReadBy(commands: readonly RedisCommand[]): number[] {
  const scripts = (["validate_session", "touch_sessions"] as const).map((name) =>
    createHash("sha1").update(loadScript(name)).digest("hex"),
  );
  function sessionsOf({ words: [name, script = "", keys] }: RedisCommand): number {
    // A script's first key is the partition's head, and each other key is a session.
    if (scripts.includes(script)) return Number(keys) - 1;
    return name === "GETEX" ? 1 : 0;
  }
  return commands.map(sessionsOf).filter((sessions) => sessions > 0);
}

/**
 * Freezes the chains' Redis processes while `browse` clicks for `seconds`. A click counts as served
 * only if it succeeded before they resumed.
 */
export async function whileStoresStall(
  chains: readonly Chain[],
  seconds: number,
  browse: () => Promise<Click[]>,
): Promise<Click[]> {
  const pids = chains.flatMap(({ redis }) => redis?.pid ?? []);
  for (const pid of pids) process.kill(pid, "SIGSTOP");
  const load = browse();
  let resumedMs: number;
  try {
    // The stall outlasts the clicks, or the last ones would only need to wait for its end.
    await Promise.race([load, sleep(1_500 * seconds)]);
  } finally {
    resumedMs = performance.now();
    for (const pid of pids) process.kill(pid, "SIGCONT");
  }
  return (await load).map((click) => ({
    ...click,
    isServed: click.isServed && click.endMs <= resumedMs,
  }));
}

/** The shares of the clicks of `whileStoresStall` that were admitted and served. */
export function stallFigures(chains: readonly Chain[], clicks: readonly Click[]): Figure[] {
  return chains.flatMap(({ variant }): Figure[] => {
    const own = clicks.filter((click) => click.variant === variant);
    const admitted = own.filter(({ isAdmitted }) => isAdmitted).length;
    const served = own.filter(({ isServed }) => isServed).length;
    function share(name: string, part: number, whole: number): Figure {
      const percent = (100 * part) / Math.max(1, whole);
      return { ...cost(`${variant}: ${name}`, "%", [percent]), better: "higher" };
    }
    return [
      share("admitted in the stall", admitted, own.length),
      share("served in the stall", served, own.length),
      {
        ...share("served of the admitted", served, admitted),
        ...(variant === "coatcheck" && { target: { atLeast: 95 } }),
      },
    ];
  });
}
