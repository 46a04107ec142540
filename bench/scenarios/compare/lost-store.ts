import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { startTcpProxy } from "../../../test/kit/network/tcp-proxy.ts";
import { AppClient, REQUEST_TIMEOUT_MS } from "../../compare/app-client.ts";
import { versionsNote } from "../../compare/apps.ts";
import {
  COATCHECK,
  type Library,
  SESSION_LIBRARIES,
  startStores,
} from "../../compare/libraries.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { cost, text } from "../../runner/statistics.ts";

/** The authority's default staleness bound. */
const MAX_STALENESS_MS = 3_000;
const POLL_INTERVAL_MS = 50;

const LIBRARIES: readonly Library[] = [
  COATCHECK,
  { title: "node-redis cache", app: "node-redis" },
  { title: "node-redis cache with a `ttl` of 3 s", app: "node-redis", variant: "ttl" },
  { title: "node-redis cache with a ping every second", app: "node-redis", variant: "pings" },
  ...SESSION_LIBRARIES,
];

const STATUS_LABELS = new Map([
  [401, "Logged out (401)"],
  [500, "An error (500)"],
  [503, "Unavailable (503)"],
  [undefined, `No response within ${REQUEST_TIMEOUT_MS / 1_000} s`],
]);

/** The responses of the disconnected process after the logout. */
interface Observation {
  readonly library: Library;
  /** The time from the logout to the last accepted request, if there was one. */
  readonly acceptedMs: number | undefined;
  /** The distinct responses after that request. */
  readonly laterResponses: ReadonlySet<string>;
}

export const scenario: Scenario = {
  title: "Logout while a process has lost its store",
  question: "How long does each library accept an ended session if its store is unreachable?",
  options: { watch: { type: "string", description: "seconds to observe (default: 60)" } },
  tables: [
    {
      heading: "Library",
      rows: Object.fromEntries(LIBRARIES.map(({ title }) => [title, title])),
      columns: { "Accepts the ended session for": "*: accepted", "Then returns": "*: then" },
    },
  ],
  async run(bench) {
    const seconds = Number(bench.options["watch"] ?? (bench.quick ? 4 : 60));
    if (!(seconds > 0)) throw new RangeError("--watch must be a positive number of seconds");
    const storeUrlOf = await startStores(bench);
    bench.progress(`observing each library for ${seconds} s`);
    const observations = await Promise.all(
      LIBRARIES.map((library) =>
        observe(bench, library, { storeUrl: storeUrlOf(library), seconds }),
      ),
    );
    const isStale = observations.some(
      ({ library, acceptedMs = 0 }) => library === COATCHECK && acceptedMs > MAX_STALENESS_MS,
    );
    return {
      figures: observations.flatMap((observation) => figuresOf(observation, seconds)),
      violations: isStale ? ["Coatcheck accepted an ended session beyond its staleness bound"] : [],
      notes: [
        `Each library runs the same application in two processes. A proxy silently drops all traffic between one process and its store, as a firewall or a power loss can. The user logs out through the other process. For ${seconds} s, the benchmark then sends a copy of the old cookies to the disconnected process, pausing ${POLL_INTERVAL_MS} ms after each request. It fails if Coatcheck accepts them for more than ${MAX_STALENESS_MS / 1_000} s. The other libraries give no such guarantee.`,
        versionsNote(),
      ],
    };
  },
};

async function observe(
  bench: Bench,
  library: Library,
  { storeUrl, seconds }: { storeUrl: string; seconds: number },
): Promise<Observation> {
  const proxyUrl = new URL(storeUrl);
  const proxy = await startTcpProxy({ targetPort: Number(proxyUrl.port) });
  bench.defer(() => proxy.close());
  proxyUrl.port = String(proxy.port);
  const [connected, disconnected] = await Promise.all([
    AppClient.start(bench, library, storeUrl),
    AppClient.start(bench, library, proxyUrl.href),
  ]);
  const cookies = await connected.login();
  // The second request is a cache hit, if the library has a cache.
  for (const request of [1, 2]) {
    assert(
      await disconnected.accepts(cookies),
      `${library.title} rejected request ${request} of a logged-in user`,
    );
  }
  proxy.blackhole();
  await connected.logout(cookies);

  const logoutAtMs = performance.now();
  const laterResponses = new Set<string>();
  let acceptedMs: number | undefined;
  for (let elapsedMs = 0; elapsedMs < seconds * 1_000; elapsedMs = performance.now() - logoutAtMs) {
    const status = await disconnected.visit(cookies);
    if (status === 200) {
      // This is the time of the request, so a slow response cannot inflate the figure.
      acceptedMs = elapsedMs;
      laterResponses.clear();
    } else {
      laterResponses.add(STATUS_LABELS.get(status) ?? String(status));
    }
    await sleep(POLL_INTERVAL_MS);
  }
  return { library, acceptedMs, laterResponses };
}

function figuresOf(
  { library, acceptedMs, laterResponses }: Observation,
  seconds: number,
): Figure[] {
  const duration = cost(`${library.title}: accepted`, "s", [(acceptedMs ?? 0) / 1_000]);
  if (laterResponses.size === 0) return [{ ...duration, text: `The full ${seconds} s observed` }];
  return [
    acceptedMs === undefined ? { ...duration, text: "Never" } : duration,
    text(`${library.title}: then`, [...laterResponses].join(", ")),
  ];
}
