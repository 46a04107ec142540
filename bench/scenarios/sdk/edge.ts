import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { PROXIES, startProxy } from "../../../test/kit/reverse-proxies/start-proxy.ts";
import { eventually } from "../../../test/kit/time/eventually.ts";
import { logIn, startApp } from "../../compare/apps.ts";
import { MAX_STALENESS_ENV } from "../../load/sdk.ts";
import { runWrk, type WrkResult } from "../../load/wrk.ts";
import { startBuilt } from "../../runner/builds.ts";
import { runConcurrently } from "../../runner/concurrency.ts";
import type { Processes } from "../../runner/cpu.ts";
import { formatNumber } from "../../runner/report/format.ts";
import {
  interleave,
  measure,
  rates,
  type Throughput,
  throughputFigures,
} from "../../runner/rounds.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { seedSessions, TENANT } from "../../runner/seed.ts";
import { profileFlags, startAuthority, startRedis } from "../../runner/servers.ts";
import { cost, ratio } from "../../runner/statistics.ts";

interface Side {
  readonly name: string;
  /** The name of the side that runs the same proxy without a session check. */
  readonly baseline?: string;
  readonly url: string;
  readonly cookies: readonly string[];
  readonly processes: Processes;
}

type Rounds = Record<string, (WrkResult & Throughput)[]>;

const EXPRESS_SESSION = "nginx with express-session";

export const scenario: Scenario = {
  title: "The edge behind a proxy",
  question:
    "How much latency does the edge add to a proxied request, and how many requests can it check?",
  tables: [
    {
      heading: "Setup",
      rows: {
        "the edge alone": "Coatcheck edge without a proxy",
        "the edge alone, with assertions": "Coatcheck edge without a proxy, with signed assertions",
        "nginx alone": "nginx without a session check",
        "nginx with the edge": "nginx with the Coatcheck edge",
        "nginx with express-session": "nginx with express-session",
        "Caddy alone": "Caddy without a session check",
        "Caddy with the edge": "Caddy with the Coatcheck edge",
        "Envoy alone": "Envoy without a session check",
        "Envoy with the edge": "Envoy with the Coatcheck edge",
      },
      columns: {
        "Requests per second": "*",
        "Added p50 latency, 1 connection": "*: added latency at 1 connection, p50",
        "Added p50 latency, 50 connections": "*: added latency at 50 connections, p50",
      },
      chart: "Requests per second with and without a session check",
    },
  ],
  async run(bench) {
    const users = bench.quick ? 10 : 1_000;
    const sides = await startSides(bench, users);
    for (const { name, url, baseline } of sides) {
      if (baseline !== undefined) assert.equal((await fetch(url)).status, 401, name);
    }
    const saturated = await load(bench, sides, { rounds: 4, flags: [] });
    const latencySides = sides.filter(({ name }) => !/assertions|^the edge/.test(name));
    const singleConnection = await load(bench, latencySides, { rounds: 3, flags: ["-c1", "-d1s"] });
    function compare(side: string, other?: string): Figure[] {
      return other === undefined
        ? []
        : [ratio(`Rate of ${side}, relative to ${other}`, rates(saturated, side, other))];
    }
    return {
      figures: [
        ...compare("nginx with the edge", EXPRESS_SESSION),
        ...sides.flatMap(({ name, baseline }) => compare(name, baseline)),
        ...sides.flatMap((side) => latencies(side, saturated, "50 connections")),
        ...latencySides.flatMap((side) => latencies(side, singleConnection, "1 connection")),
        ...throughputFigures(saturated),
      ],
      notes: [
        `Each proxy runs its configuration from \`server/edge\` with one worker, in front of an nginx that returns 200. wrk sends the cookies of ${formatNumber(users)} users in turn. No request with a cookie failed, and a request without a cookie was rejected.`,
        "Added latency is relative to the same proxy on a route without a session check. Fifty connections saturate every setup, so most of their latency is queueing.",
      ],
    };
  },
};

/** Loads the sides in turn. A quick run loads all at once, because wrk takes a second at least. */
async function load(
  bench: Bench,
  sides: readonly Side[],
  { rounds, flags }: { rounds: number; flags: string[] },
): Promise<Rounds> {
  const request = { method: "GET", flags: [...flags, "-H", "X-Forwarded-Method: GET"] } as const;
  const runs = sides.map(
    (side) =>
      [
        side.name,
        () => measure(side.processes, () => runWrk(bench, { ...side, ...request })),
      ] as const,
  );
  if (!bench.quick) return await interleave(bench, rounds, Object.fromEntries(runs));
  return Object.fromEntries(
    await Promise.all(
      runs.map(async ([name, run]): Promise<[string, Rounds[string]]> => [name, [await run()]]),
    ),
  );
}

/** Returns a side's latency. If it has a baseline, that latency is subtracted in each round. */
function latencies({ name, baseline }: Side, rounds: Rounds, concurrency: string): Figure[] {
  const kind = baseline === undefined ? "latency" : "added latency";
  return (["p50", "p99"] as const).map((percentile) => {
    const key = `${percentile}Ms` as const;
    const samples = rounds[name]?.map(
      (round, at) => round[key] - (rounds[baseline ?? ""]?.[at]?.[key] ?? 0),
    );
    return cost(`${name}: ${kind} at ${concurrency}, ${percentile}`, "ms", samples ?? []);
  });
}

async function startSides(bench: Bench, users: number): Promise<Side[]> {
  const { port: service } = await startProxy(bench, "nginx", {
    ...{ http: 1, grpc: 1, service: 1 },
    edit: (text) => text.replace("if ($is_ambiguous) { return 400; }", "return 200 ok;"),
  });
  const { http, grpc, cookies, processes } = await startEdge(bench, users);
  const auth = `http://127.0.0.1:${http}/v1/auth`;
  const sides: Side[] = [
    { name: "the edge alone", url: `${auth}/user`, cookies, processes },
    { name: "the edge alone, with assertions", url: `${auth}/payment`, cookies, processes },
    await startExpressSession(bench, users, service),
  ];
  for (const name of PROXIES) {
    const { port, child } = await startProxy(bench, name, { http, grpc, service });
    const [origin, baseline] = [`http://127.0.0.1:${port}`, `${name} alone`];
    const withCheck = { baseline, cookies, processes: { proxy: child.pid, ...processes } };
    sides.push(
      { name: baseline, url: `${origin}/login`, cookies, processes: { proxy: child.pid } },
      { ...withCheck, name: `${name} with the edge`, url: `${origin}/` },
      { ...withCheck, name: `${name} with assertions`, url: `${origin}/payment` },
    );
  }
  return sides;
}

/**
 * Starts an edge whose rule `payment` differs from `user` only by adding assertions, and fills its
 * cache.
 */
async function startEdge(bench: Bench, users: number) {
  const redis = await startRedis(bench);
  const authority = await startAuthority(bench, redis, {
    env: bench.quick ? MAX_STALENESS_ENV : {},
  });
  const { privateKey } = generateKeyPairSync("ed25519");
  writeFileSync(join(bench.folder, "key.pem"), privateKey.export({ type: "pkcs8", format: "pem" }));
  const file = join(bench.folder, "edge.yaml");
  const rules = { user: {}, payment: { audience: "shop" } };
  const assertions = { issuer: "https://shop.example", key_files: ["key.pem"] };
  writeFileSync(file, JSON.stringify({ tenant: TENANT, rules, assertions }));
  const edge = startBuilt(bench, "server/src/cli/coatcheck.ts", {
    args: ["edge", file, `--target=${authority.address}`, "--http=0", "--grpc=0"],
    nodeArgs: profileFlags(bench, "edge"),
  });
  bench.defer(() => edge.kill("SIGTERM"));
  const [, http = "", grpc] = await edge.waitForLine(/listens: http \S+:(\d+), grpc \S+:(\d+)/);
  const cookies = (await seedSessions(authority.address, users)).map(
    ({ token }) => `__Host-session=${token}`,
  );
  await runConcurrently({ count: users, width: 16 }, (at) =>
    eventually(async () => {
      const headers = { cookie: cookies[at] ?? "", "x-forwarded-method": "GET" };
      const response = await fetch(`http://127.0.0.1:${http}/v1/auth/payment`, { headers });
      return response.headers.get("x-session-assertion")?.startsWith("ey");
    }),
  );
  const processes = { edge: edge.pid, "server and Redis": [authority.child.pid, redis.pid] };
  return { http: Number(http), grpc: Number(grpc), cookies, processes };
}

/** Starts the same nginx, but with a protected Express page as its session check. */
async function startExpressSession(bench: Bench, users: number, service: number): Promise<Side> {
  const redis = await startRedis(bench);
  const app = await startApp(bench, "express-session", { args: [redis.url] });
  const cookies: string[] = [];
  await runConcurrently({ count: users, width: 16 }, async () => cookies.push(await logIn(app)));
  const { port, child } = await startProxy(bench, "nginx", {
    ...{ http: Number(new URL(app.origin).port), grpc: 1, service },
    // nginx sends HEAD, as it does to the edge, so that it reuses its connections here too.
    edit: (text) =>
      text
        .replace("/_edge/v1/auth/user", "/_edge/me")
        .replace("proxy_method $edge_method", "proxy_method HEAD"),
  });
  const processes = { proxy: child.pid, app: app.child.pid, Redis: redis.pid };
  return {
    name: EXPRESS_SESSION,
    baseline: "nginx alone",
    url: `http://127.0.0.1:${port}/`,
    cookies,
    processes,
  };
}
