import { setTimeout as sleep } from "node:timers/promises";

import type { TcpProxy } from "../../../kit/network/tcp-proxy.ts";
import { pick } from "../../../kit/random/seeded-random.ts";
import { L_MS } from "../deployment/deployment.ts";
import type { TransportCounts } from "../history.ts";
import type { Fault } from "./fault.ts";

/** Disturbs a service's links once, and ends the disturbance. */
type Pulse = (links: readonly TcpProxy[], random: () => number) => Promise<void>;

/** Repeats `pulse` on one service. The fault has hit if `proof` has risen for that service. */
function pulsed(
  about: Pick<Fault, "name" | "rows">,
  proof: (counts: TransportCounts) => number,
  pulse: Pulse,
): Fault {
  return {
    ...about,
    lastsMs: 4 * L_MS,
    begin: (system, random) => {
      const service = pick(random, system.services);
      const links = service.links.map(({ calls }) => calls);
      function count(): number {
        return service.transportCounts === undefined ? 0 : proof(service.transportCounts);
      }
      const before = count();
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
        hasHit: () => count() > before,
        end: async () => {
          stop.abort();
          await pulses;
        },
      };
    },
  };
}

const KINDS = [
  ["validation", "validations"],
  ["write", "writes"],
  ["Sync", "syncs"],
] as const;

/** Faults that hit a stream while results are in flight, so that its writes have been applied. */
export const ITEM_STREAM_FAULTS: readonly Fault[] = KINDS.flatMap(([name, kind]) => [
  pulsed(
    { name: `${name} streams cut in mid-flight`, rows: "J-13, J-37" },
    (counts) => counts[kind].cut,
    async (links) => {
      for (const link of links) link.stall("server-to-client");
      // A Sync is sent only every L/3.
      await sleep(kind === "syncs" ? L_MS / 2 : L_MS / 4);
      for (const link of links) link.resetAll();
    },
  ),
  // The held results arrive after their deadline, which is L/4 for a Sync, L/2 for a validation and
  // L for a write. The SDK cancels a write stream or Sync stream whose items have all timed out.
  pulsed(
    { name: `${name} streams frozen in mid-flight`, rows: "F-04, J-37" },
    (counts) => counts[kind].late + (kind === "validations" ? 0 : counts[kind].cut),
    async (links, random) => {
      for (const link of links) link.stall("server-to-client");
      await sleep(L_MS * ((kind === "writes" ? 1.3 : 0.7) + 0.7 * random()));
    },
  ),
]);
