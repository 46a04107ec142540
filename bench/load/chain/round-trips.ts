// Counts the calls that the clicks of chains wait for, which cost almost nothing on loopback.

import assert from "node:assert/strict";

import { parseSeries, scrape } from "../../../test/kit/telemetry/prometheus.ts";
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
  const all = Object.values(totals).reduce((total, each) => total + each);
  return {
    ...totals,
    "round trips": all,
    "round trips besides the gateways' reads": all - totals["gateways' reads"],
  };
}

/** Counts the exchanges at the authority, so that it includes those that no click waits for. */
export async function countExchanges({ setup }: Chain): Promise<number> {
  const { text } = await scrape(setup?.variables["COATCHECK_METRICS_LISTEN"] ?? assert.fail());
  return parseSeries(text)
    .filter(({ name }) => /^rpc_server_call_duration.*_count$/.test(name))
    .filter(({ labels }) => labels["rpc_method"]?.endsWith("DelegateSession") === true)
    .reduce((sum, { value }) => sum + value, 0);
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
      const figure = cost(`${variant}: ${name}`, "", [increase / (clicks.length / chains.length)]);
      const hasTarget = figure.name === "coatcheck: services' reads";
      return hasTarget ? { ...figure, target: { atMost: 0.05 } } : figure;
    });
  });
  const rates = [...commands].map(([variant, { length }]) =>
    cost(`${variant}: commands per second`, "", [length / seconds]),
  );
  return { clicks, figures: [...figures, ...rates] };
}
