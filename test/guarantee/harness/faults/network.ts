import { setTimeout as sleep } from "node:timers/promises";

import type { TcpProxy } from "../../../kit/network/tcp-proxy.ts";
import { pick, shuffled } from "../../../kit/random/seeded-random.ts";
import type { SystemUnderTest } from "../deployment/deployment.ts";
import { trackProxyFaults } from "./effects.ts";
import type { ActiveFault, Fault } from "./fault.ts";

const STAGGER_MAX_MS = 200;

const NETWORK_MODES: readonly {
  readonly name: string;
  readonly rows: string;
  readonly begin: (link: TcpProxy) => void;
}[] = [
  {
    name: "late and uneven",
    rows: "J-12",
    begin: (link) => {
      link.delay(50, 300);
    },
  },
  {
    name: "in crumbs",
    rows: "J-12",
    begin: (link) => {
      link.fragment(3);
    },
  },
  {
    name: "stalled on the way there",
    rows: "J-10",
    begin: (link) => {
      link.stall("client-to-server");
    },
  },
  {
    name: "stalled on the way back",
    rows: "F-04, J-10",
    begin: (link) => {
      link.stall("server-to-client");
    },
  },
  {
    name: "lost without a word",
    rows: "F-05, J-11",
    begin: (link) => {
      link.blackhole();
    },
  },
  {
    name: "cut",
    rows: "F-05",
    begin: (link) => {
      link.cut();
    },
  },
  {
    name: "reset in the middle of replies",
    rows: "J-13",
    begin: (link) => {
      link.resetAfterBytes(2_000);
    },
  },
];

/** The links that break together. */
const LINK_GROUPS: readonly {
  readonly name: string;
  readonly links: (
    system: SystemUnderTest,
    random: () => number,
  ) => { name: string; links: readonly TcpProxy[] };
}[] = [
  {
    name: "a service's way to the authority",
    links: (system, random) => {
      const { name, links } = pick(random, system.services);
      return { name, links: links.flatMap(({ calls, stream }) => [calls, stream]) };
    },
  },
  {
    name: "the streams of a service",
    links: (system, random) => {
      const { name, links } = pick(random, system.services);
      return { name: `${name}, streams`, links: links.map(({ stream }) => stream) };
    },
  },
  {
    name: "the calls of a service",
    links: (system, random) => {
      const { name, links } = pick(random, system.services);
      return { name: `${name}, calls`, links: links.map(({ calls }) => calls) };
    },
  },
  {
    name: "an authority's way to Redis",
    links: (system, random) => {
      const { name, redisLink } = pick(random, system.authorities);
      return { name, links: [redisLink] };
    },
  },
];

/** Stalls links one by one, and restores them in another order. */
const STAGGERED_STALLS: Fault = {
  name: "links stopped one by one, and restored in another order",
  rows: "J-34",
  begin: async ({ callerLinks, authorities }, random) => {
    const links = [...callerLinks, ...authorities.map(({ redisLink }) => redisLink)];
    const some = shuffled(random, links).slice(0, links.length / 2);
    const hasHit = trackProxyFaults(some);
    for (const link of some) {
      link.stall("both");
      await sleep(STAGGER_MAX_MS * random());
    }
    return {
      hits: [{ name: `${some.length} of ${links.length} links` }],
      hasHit,
      end: async () => {
        for (const link of shuffled(random, some)) {
          link.heal();
          await sleep(STAGGER_MAX_MS * random());
        }
      },
    };
  },
};

/** A revocation stream's client sends nothing, so that direction cannot be stalled. */
function canDisturb(group: string, mode: string): boolean {
  return group !== "the streams of a service" || mode !== "stalled on the way there";
}

export const NETWORK_FAULTS: readonly Fault[] = [
  STAGGERED_STALLS,
  ...LINK_GROUPS.flatMap((group) =>
    NETWORK_MODES.filter((mode) => canDisturb(group.name, mode.name)).map((mode) => ({
      name: `${group.name} ${mode.name}`,
      rows: mode.rows,
      begin: (system: SystemUnderTest, random: () => number): ActiveFault => {
        const { name, links } = group.links(system, random);
        const hasHit = trackProxyFaults(links);
        for (const link of links) mode.begin(link);
        return {
          hits: [{ name }],
          hasHit,
          end: () => {
            for (const link of links) link.heal();
          },
        };
      },
    })),
  ),
];
