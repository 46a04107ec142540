import { setTimeout as sleep } from "node:timers/promises";

import type { TcpProxy } from "../../../kit/network/tcp-proxy.js";
import { pick } from "../../../kit/random/seeded-random.js";
import { L_MS } from "../deployment/deployment.js";
import type { Fault } from "./fault.js";

/** Disturbs a service's links once, and ends the disturbance. */
type Pulse = (links: readonly TcpProxy[], random: () => number) => Promise<void>;

/** Repeats `pulse` on one service. The fault has hit if that service's count of `proof` has risen. */
function pulsed(about: Pick<Fault, "name" | "rows">, proof: "cut" | "late", pulse: Pulse): Fault {
  return {
    ...about,
    lastsMs: 4 * L_MS,
    begin: (system, random) => {
      const service = pick(random, system.services);
      const links = service.links.map(({ calls }) => calls);
      const before = service.transportCounts[proof];
      const stop = new AbortController();
      const pulses = (async () => {
        while (!stop.signal.aborted) {
          await pulse(links, random);
          for (const link of links) link.heal();
          await sleep(L_MS / 4);
        }
      })();
      return {
        hits: [{ name: service.name }],
        hasHit: () => service.transportCounts[proof] > before,
        end: async () => {
          stop.abort();
          await pulses;
        },
      };
    },
  };
}

/** Faults that hit a validation stream while results are in flight. */
export const VALIDATION_STREAM_FAULTS: readonly Fault[] = [
  pulsed({ name: "validation streams cut in mid-flight", rows: "J-13" }, "cut", async (links) => {
    for (const link of links) link.stall("server-to-client");
    await sleep(L_MS / 4);
    for (const link of links) link.resetAll();
  }),
  // The held results arrive after their deadline of L/2, some before and some after L.
  pulsed(
    { name: "validation streams frozen in mid-flight", rows: "F-04" },
    "late",
    async (links, random) => {
      for (const link of links) link.stall("server-to-client");
      await sleep(L_MS * (0.7 + 0.7 * random()));
    },
  ),
];
