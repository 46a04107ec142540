import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { callersSection, newServiceKey } from "../../../test/kit/deployment/callers.js";
import { openSdk } from "../../load/sdk.js";
import type { Bench, Scenario } from "../../runner/scenario.js";
import { startAuthority, startRedis } from "../../runner/servers.js";

const SDKS = 12;
const LOW_LIMIT = 4;
const SETTLE_MS = 10_000;

export const scenario: Scenario = {
  title: "Many clients at one address",
  question: `Do ${SDKS} SDK clients of one caller at one address all get a revocation stream?`,
  tables: [],
  async run(bench) {
    const redis = await startRedis(bench);
    const byDefault = await startFleet(bench, redis, undefined);
    const limited = await startFleet(bench, redis, LOW_LIMIT);
    assert(limited.streaming <= LOW_LIMIT, "The authority ignored streams_per_peer_max");
    function count(name: string, value: number, atLeast: number) {
      return { name, unit: "", better: "higher", samples: [value], target: { atLeast } } as const;
    }
    return {
      figures: [
        count(`Clients with a stream, of ${SDKS} at one address`, byDefault.streaming, SDKS),
        count("Refused clients that logged a warning", limited.warned, SDKS - LOW_LIMIT),
        count("Warnings of the authority about refused streams", limited.logged, 1),
      ],
      notes: [
        `The clients share one service key and connect from loopback. The first figure uses the default limits. The others set \`streams_per_peer_max\` to ${LOW_LIMIT}, so that ${SDKS - LOW_LIMIT} streams are refused.`,
      ],
    };
  },
};

/** Starts an authority and the clients, and waits until each has a stream or has been refused. */
async function startFleet(bench: Bench, redis: { url: string }, limit: number | undefined) {
  const serviceKey = newServiceKey();
  const { address, child } = await startAuthority(bench, redis, {
    config: callersSection([{ name: "shop", roles: ["validator"], tenants: "*", key: serviceKey }]),
    limits: { streams_per_peer_max: limit },
  });
  const warned = new Set<number>();
  const sdks = await Promise.all(
    Array.from({ length: SDKS }, async (_, index) => {
      function warn(message: string): void {
        if (message.includes("refused the revocation stream")) warned.add(index);
      }
      const sdk = await openSdk(address, { serviceKey, logger: { info: () => undefined, warn } });
      bench.defer(() => sdk.close());
      return sdk;
    }),
  );
  function streaming(): number {
    return sdks.filter((sdk) => sdk.status().isStreaming).length;
  }
  const untilMs = performance.now() + SETTLE_MS;
  do await sleep(200);
  while (streaming() + warned.size < SDKS && performance.now() < untilMs);
  const logged = (child.stdout + child.stderr).split("refused a watch stream").length - 1;
  return { streaming: streaming(), warned: warned.size, logged };
}
