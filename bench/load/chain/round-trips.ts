// Counts the calls that the clicks of chains wait for, which cost almost nothing on loopback.

import type { Figure } from "../../runner/scenario.ts";
import { cost } from "../../runner/statistics.ts";
import type { RoundTrips } from "./guards.ts";
import type { Chain } from "./start.ts";
import { sessionsReadBy, storeCommandsDuring } from "./stores.ts";
import type { Click } from "./users.ts";

async function totalsOf(chain: Chain): Promise<Record<string, number>> {
  const { gateways, services } = await chain.roundTrips();
  function sum(hops: readonly RoundTrips[], kind: keyof RoundTrips): number {
    return hops.reduce((total, hop) => total + hop[kind], 0);
  }
  const totals = {
    "services' reads": sum(services, "reads"),
    "gateways' reads": sum(gateways, "reads"),
    exchanges: sum(gateways, "exchanges"),
    changes: sum(gateways, "changes"),
  };
  return { ...totals, "round trips": Object.values(totals).reduce((all, each) => all + each) };
}

/** Returns each variant's calls per click, and the session reads and commands that its Redis saw. */
export async function countRoundTrips(
  chains: readonly Chain[],
  browse: () => Promise<Click[]>,
): Promise<{ clicks: Click[]; figures: Figure[] }> {
  const before = await Promise.all(chains.map(totalsOf));
  let clicks: Click[] = [];
  let seconds = 0;
  const commands = await storeCommandsDuring(chains, async () => {
    const startMs = performance.now();
    clicks = await browse();
    seconds = (performance.now() - startMs) / 1000;
  });
  const after = await Promise.all(chains.map(totalsOf));
  const figures = chains.flatMap(({ variant }, index) => {
    const reads = sessionsReadBy(commands.get(variant) ?? []).reduce((sum, each) => sum + each, 0);
    return Object.entries({ ...after[index], "reads in Redis": reads }).map(([name, total]) => {
      const increase = total - (before[index]?.[name] ?? 0);
      return cost(`${variant}: ${name}`, "", [increase / (clicks.length / chains.length)]);
    });
  });
  const rates = [...commands].map(([variant, { length }]) =>
    cost(`${variant}: commands per second`, "", [length / seconds]),
  );
  return { clicks, figures: [...figures, ...rates] };
}
