import { setTimeout as sleep } from "node:timers/promises";

import type { TcpProxy } from "../../../kit/network/tcp-proxy.js";
import { pick, shuffled } from "../../../kit/random/seeded-random.js";
import type { Site } from "../deployment/deployment.js";
import { hinders } from "./effects.js";
import type { Begun, Fault } from "./fault.js";

/** The longest time between two links that are stopped or restored, in ms. */
const SWIZZLE_MS = 200;

/** The ways in which a network treats one link. */
const WEATHERS: readonly {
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
const PLACES: readonly {
  readonly name: string;
  readonly links: (
    site: Site,
    random: () => number,
  ) => { name: string; links: readonly TcpProxy[] };
}[] = [
  {
    name: "a service's way to the authority",
    links: (site, random) => {
      const { name, links } = pick(random, site.services);
      return { name, links: links.flatMap(({ calls, stream }) => [calls, stream]) };
    },
  },
  {
    name: "the streams of a service",
    links: (site, random) => {
      const { name, links } = pick(random, site.services);
      return { name: `${name}, streams`, links: links.map(({ stream }) => stream) };
    },
  },
  {
    name: "the calls of a service",
    links: (site, random) => {
      const { name, links } = pick(random, site.services);
      return { name: `${name}, calls`, links: links.map(({ calls }) => calls) };
    },
  },
  {
    name: "an authority's way to Redis",
    links: (site, random) => {
      const { name, redisLink } = pick(random, site.authorities);
      return { name, links: [redisLink] };
    },
  },
];

/** Stalls links one after the other, and lets them go on in another order. */
const SWIZZLED: Fault = {
  name: "links stopped one by one, and restored in another order",
  rows: "J-34",
  begin: async ({ callerLinks, authorities }, random) => {
    const links = [...callerLinks, ...authorities.map(({ redisLink }) => redisLink)];
    const some = shuffled(random, links).slice(0, links.length / 2);
    const hasHit = hinders(some);
    for (const link of some) {
      link.stall("both");
      await sleep(SWIZZLE_MS * random());
    }
    return {
      hits: [{ name: `${some.length} of ${links.length} links` }],
      hasHit,
      end: async () => {
        for (const link of shuffled(random, some)) {
          link.heal();
          await sleep(SWIZZLE_MS * random());
        }
      },
    };
  },
};

/** False for a stream on the way there: its client says nothing that could be stalled. */
function canHinder(place: string, weather: string): boolean {
  return place !== "the streams of a service" || weather !== "stalled on the way there";
}

/** Every way in which a network breaks, at every place. */
export const NETWORK_FAULTS: readonly Fault[] = [
  SWIZZLED,
  ...PLACES.flatMap((place) =>
    WEATHERS.filter((weather) => canHinder(place.name, weather.name)).map((weather) => ({
      name: `${place.name} ${weather.name}`,
      rows: weather.rows,
      begin: (site: Site, random: () => number): Begun => {
        const { name, links } = place.links(site, random);
        const hasHit = hinders(links);
        for (const link of links) weather.begin(link);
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
