// The tables and the method of `many-replicas` in the report.

import { REQUESTS_PER_SESSION } from "../../runner/manual/capacity/formulas.ts";
import { formatNumber } from "../../runner/report/format.ts";
import type { Table } from "../../runner/scenario.ts";
import { SETUP_NOTE } from "../setup.ts";
import { LABELS } from "./guards.ts";
import { CLICKS_PER_CHANGE, CLICKS_PER_ROLE_CHANGE, type Plan, SHAPES } from "./parts.ts";
import { GATEWAYS, nameOfGateways } from "./start.ts";

const COATCHECK = { coatcheck: LABELS.coatcheck, unsigned: LABELS.unsigned };
const CHECKED = labelsExcept("none");
const DELAYED = labelsExcept("none", "unsigned");

export const TABLES: readonly Table[] = [
  ...GATEWAYS.map(nameOfGateways).flatMap(tablesOf),
  {
    heading: "Last acceptance after a logout",
    rows: CHECKED,
    columns: {
      Median: "1 gateway, *: last acceptance, p50",
      Maximum: "1 gateway, *: last acceptance, maximum",
    },
  },
];

function labelsExcept(...variants: readonly string[]): Record<string, string> {
  return Object.fromEntries(Object.entries(LABELS).filter(([key]) => !variants.includes(key)));
}

function tablesOf(size: string): Table[] {
  const traffic = Object.entries(SHAPES).flatMap(([shape, label]) =>
    Object.entries(COATCHECK).map(
      ([key, name]) => [`${shape}, ${key}`, `${label}: ${name}`] as const,
    ),
  );
  return [
    {
      heading: `Variant, with ${size}`,
      rows: LABELS,
      columns: {
        "Latency, p50": `${size}, *: latency, p50`,
        "Latency, p99": `${size}, *: latency, p99`,
        "Added, p50": `${size}, *: added latency, p50`,
        "Added, p99": `${size}, *: added latency, p99`,
        "Added at new replicas, p50": `${size}, *: added latency at new replicas, p50`,
      },
    },
    {
      heading: `With the delay and ${size}`,
      rows: DELAYED,
      columns: {
        "Added, p50": `delayed, ${size}, *: added latency, p50`,
        "Added, p90": `delayed, ${size}, *: added latency, p90`,
        "Added at new replicas, p50": `delayed, ${size}, *: added latency at new replicas, p50`,
      },
    },
    {
      heading: `Load, with ${size}`,
      rows: LABELS,
      columns: {
        "Added CPU per click": `${size}, *: added CPU`,
        "Idle CPU, ms per second": `${size}, *: idle CPU`,
        "Round trips per click": `${size}, plain, *: round trips`,
        "Commands and scripts sent to Redis per second": `${size}, plain, *: commands per second`,
        "Redis's CPU, ms per second": `${size}, *: total CPU of Redis`,
      },
    },
    {
      heading: `Per click, with ${size}`,
      rows: Object.fromEntries(traffic),
      columns: {
        "Services' reads": `${size}, *: services' reads`,
        "Gateways' reads": `${size}, *: gateways' reads`,
        Exchanges: `${size}, *: exchanges`,
        "Round trips": `${size}, *: round trips`,
        "Session reads in Redis": `${size}, *: reads in Redis`,
      },
    },
    {
      heading: `While Redis stalls, with ${size}`,
      rows: CHECKED,
      columns: {
        "Admitted by a gateway": `${size}, *: admitted in the stall`,
        Served: `${size}, *: served in the stall`,
      },
    },
  ];
}

export function notesOf(plan: Plan): string[] {
  return [
    `A click passes through an Express gateway and the gRPC services \`orders\` and \`billing\`, over TLS. Each service has ${plan.replicas} replicas, and each click picks a gateway and both replicas at random. The replicas of a service share one process and their connections to the next service, and so do the gateways. The handlers do no other work, and every successful response named the right user at both services. The variants run at the same time in separate processes, so a drift of the machine affects them equally.`,
    "With Coatcheck, each replica has its own SDK client and cache, each service has its own caller, and the gateway sends a delegation token. The variant without signed sessions has its own authority and Redis, and lacks `signed_sessions` in its configuration. The Redis variant reads the session and extends its expiry with one `GETEX` of node-redis, where connect-redis would send `GET` and `EXPIRE`. Its Redis also has an append-only file and no TLS, and its timeout is 1 s, like the SDK's. The JWT variants verify a token of 15 minutes with jose and a key that is imported once, and their logout only clears the cookie. These alternatives send the user's own credential to the services, and have no CSRF check.",
    `Other sessions warm up the code with ${formatNumber(plan.warmUpClicks)} clicks in each variant. Each round then logs in ${plan.users} new users, who take turns at ${formatNumber(plan.rate)} clicks per second until each has made ${REQUESTS_PER_SESSION}. The figures leave out those logins, and the sessions are too short to need a touch. Latency counts from a click's scheduled time. Latency and CPU come from ${plan.rounds} rounds, and the added figures subtract those of the variant without a check in the same round. The p99 is that of all rounds together, and the added p99 is the difference of two p99s. A session's first click is one in ${REQUESTS_PER_SESSION}. A click is at new replicas if its session has reached neither of the two before. The added CPU covers the gateways, the services, the authority and Redis. It excludes the idle CPU, which those processes use in a pause of ${plan.idleSeconds} s. Redis's commands and CPU per second include all background work, which does not grow with the clicks. A script counts as one command, although it runs several.`,
    `For the figures with the delay, new processes repeat the warm-up and ${plan.delayedRounds} rounds. A proxy adds ${plan.delay} ms to each round trip to Redis and to the authority, including those from the authority to its Redis, so a cache miss pays it twice. The calls between the browser, the gateways and the services are direct.`,
    `Each kind of traffic is counted in one further round. With role changes, another user logs in for every ${CLICKS_PER_ROLE_CHANGE} clicks, and the gateway calls \`updateSubject\` for that user. With session changes, one of every ${CLICKS_PER_CHANGE} clicks updates its session at the gateway before it calls the services. The reads of the services and gateways are the cache misses that their SDK clients count. An exchange is a call of \`delegationHeaders\` that waits for the authority. The round trips are the reads, exchanges and updates that a click waits for. The session reads in Redis come from \`MONITOR\`, and include those for exchanges.`,
    `Each of ${plan.logouts} logouts is followed by replays of the cookie at the gateway and of the internal credential at all replicas, until each refuses. A last acceptance of 0 means that each refused its first replay.`,
    `For the stall, ${plan.users} new users log in and click once. Redis is then frozen while they click for ${plan.stallSeconds} s. A gateway admits a click if it accepts the session and has a credential for the services. A click counts as served only if it succeeded before Redis resumed. All SDK clients set \`maxStaleOnErrorMs: 60_000\`.`,
    SETUP_NOTE,
  ];
}
