// Dashboards and alerts name metrics, labels and label values. Every build does the same work, and
// the current one must expose whatever a release exposed.

import { join } from "node:path";

import { PrometheusExporter, PrometheusSerializer } from "@opentelemetry/exporter-prometheus";
import { MeterProvider } from "@opentelemetry/sdk-metrics";
import { beforeAll, describe, expect, it } from "vitest";

import { warmCache } from "../kit/clients/sdk.ts";
import { Deployment } from "../kit/deployment/deployment.ts";
import { LONG_TIMING } from "../kit/deployment/timing.ts";
import { freePort } from "../kit/process/free-port.ts";
import { declaredMetrics, parseSeries, scrape } from "../kit/telemetry/prometheus.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

/** The modules that list metrics. A scrape lacks those that have no value yet. */
const LISTS = [
  "server/dist/telemetry/instruments.js",
  "server/dist/cli/probe/probe-metrics.js",
  "client/dist/telemetry/instruments.js",
];

/** Series that exist only after a delay or a race. Their metrics are still compared as listed. */
const INCIDENTAL = [
  /^coatcheck_client_(?:answers_discarded|fills_refused|resets)_total/,
  /^coatcheck_(?:resets|watchers_closed|call_failures|calls_shed|limit_refusals)_total/,
  /^coatcheck_(?:script_duration_seconds|pulls)_\w+ result=(?!ok$)/,
  /\/WatchRevocations$/,
];

/** Labels whose values depend on timing, or name the build and its internals. */
const OPEN_LABELS = /^(?:version|script|partition|rpc_response_status_code|otel_scope_version)$/;

interface Instrument {
  readonly name: string;
  readonly kind: string;
  readonly unit: string;
  readonly label?: string;
  readonly labels?: readonly string[];
}

let current: Awaited<ReturnType<typeof exposedBy>>;

beforeAll(async () => {
  current = await exposedBy(CURRENT);
}, 600_000);

describe.each(SUPPORTED)("the metrics of release $name", { timeout: 600_000 }, ({ name }) => {
  const release = new Build(name);

  it("keep their names, kinds, units and labels", async () => {
    const [before, after] = [await listedBy(release), await listedBy(CURRENT)];

    expect(before).toContain("coatcheck_validations_total counter {answer} outcome");
    expect(before).toContain("coatcheck_client_state gauge {client} state");
    expect(before.filter((line) => !after.includes(line))).toEqual([]);
  });

  it("keep their series in scrapes of the authority, the SDK, the edge and the probe", async () => {
    for (const [source, lines] of await exposedBy(release)) {
      const now = current.get(source) ?? [];
      expect(lines.length, source).toBeGreaterThan(10);
      expect
        .soft(
          lines.filter((line) => !now.includes(line)),
          source,
        )
        .toEqual([]);
    }
  });
});

async function listedBy({ root }: Build): Promise<string[]> {
  const instruments: Instrument[] = [];
  for (const path of LISTS.map((list) => join(root, list))) {
    const module = (await import(path)) as Record<string, Record<string, Instrument> | undefined>;
    instruments.push(...Object.values(module["INSTRUMENTS"] ?? module["PROBE_INSTRUMENTS"] ?? {}));
  }
  return instruments.flatMap(({ name, kind, unit, label = "", labels = [label] }) =>
    ["", ...labels].map((each) => `${name} ${kind} ${unit} ${each}`),
  );
}

/** Runs each program of a build that has metrics, and returns a description of its scrape. */
async function exposedBy(build: Build): Promise<Map<string, string[]>> {
  await using own = new Deployment();
  const redis = await own.startRedis({ config: { appendonly: "yes" } });
  const metrics = await freeAddress();
  const env = { COATCHECK_REDIS_URL: redis.url, COATCHECK_METRICS_LISTEN: metrics };
  const { address } = await build.serve(own, env);
  const scrapes = new Map([["SDK", await useSdk(build, address)]]);
  scrapes.set("authority", await scrapeWith(metrics, "coatcheck_sessions_active"));

  const [http, ofEdge, ofProbe] = [await freeAddress(), await freeAddress(), await freeAddress()];
  const edge = [
    "edge",
    join(build.root, "server/edge/edge.yaml"),
    "--http",
    http,
    "--metrics",
    ofEdge,
  ];
  const probe = ["probe", "--instances", "1", "--interval", "1s", "--keep-going"];
  const edgeProcess = own.adopt(build.start(["--target", address, ...edge]));
  const probeProcess = build.start(["--target", address, ...probe, "--metrics", ofProbe]);
  // SIGTERM lets the probe stop its SDK processes.
  own.defer(() => probeProcess.kill("SIGTERM"));
  await edgeProcess.waitForLine(/listens/);
  for (const rule of ["public", "user"]) {
    await fetch(`http://${http}/v1/auth/${rule}`, { headers: { "x-forwarded-method": "GET" } });
  }
  scrapes.set("edge", await scrapeWith(ofEdge, "coatcheck_edge_decisions_total"));
  scrapes.set("probe", await scrapeWith(ofProbe, 'coatcheck_probe_rounds_total.*"within".* [1-9]'));
  return new Map([...scrapes].map(([source, text]) => [source, describeScrape(text)]));
}

/** Creates, caches and revokes a session, and returns the SDK's metrics. */
async function useSdk(build: Build, target: string): Promise<string> {
  const reader = new PrometheusExporter({ preventServerStart: true });
  const client = (await build.loadSdk()).createSessionClient({
    ...{ target, credentials: "plaintext", tenantId: "acme", clientName: "shop" },
    ...LONG_TIMING.client,
    meterProvider: new MeterProvider({ readers: [reader] }),
  });
  try {
    await client.ready();
    const token = (await client.create({ subject: "ada" })).token.reveal();
    await warmCache(client, token);
    // The SDK sends only the touches that are due, such as an anonymous session's first.
    const visitor = await client.create({ policy: "anonymous", anonymous: true });
    await client.validate(visitor.token, { binding: {}, allowAnonymous: true });
    await client.revoke({ token }, { reason: "user-logout" });
    return new PrometheusSerializer().serialize((await reader.collect()).resourceMetrics);
  } finally {
    await client.close();
  }
}

async function freeAddress(): Promise<string> {
  return `127.0.0.1:${await freePort()}`;
}

/** Scrapes until a line begins with `pattern`. */
async function scrapeWith(address: string, pattern: string): Promise<string> {
  let text = "";
  await eventually(
    async () => {
      ({ text } = await scrape(address).catch(() => ({ text: "" })));
      return new RegExp(`^${pattern}`, "m").test(text);
    },
    { timeoutMs: 60_000 },
  );
  return text;
}

/** One line for each metric's type, for each series' name, and for each label with its value. */
function describeScrape(text: string): string[] {
  const types = [...declaredMetrics(text)].map((pair) => pair.join(" is a "));
  const series = parseSeries(text).flatMap(({ name, labels }) => [
    name,
    ...Object.entries(labels).map(([label, value]) =>
      OPEN_LABELS.test(label) ? `${name} ${label}` : `${name} ${label}=${value}`,
    ),
  ]);
  return [...new Set([...types, ...series])].filter(
    (line) => !INCIDENTAL.some((pattern) => pattern.test(line)),
  );
}
