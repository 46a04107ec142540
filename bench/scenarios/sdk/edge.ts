import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { eventually } from "../../../fixtures/eventually.js";
import { PROXIES, startProxy } from "../../../fixtures/proxies/start-proxy.js";
import { startBuilt } from "../../core/built.js";
import type { Processes } from "../../core/cpu.js";
import { startAuthority, startRedis } from "../../core/deployment.js";
import {
  interleave,
  measure,
  rates,
  type Throughput,
  throughputFigures,
} from "../../core/rounds.js";
import type { Bench, Figure, Scenario } from "../../core/scenario.js";
import { seedSessions, TENANT } from "../../core/seed.js";
import { ratio } from "../../core/statistics.js";
import { logIn, startApp } from "../../fleet/apps.js";
import { cost } from "../../fleet/figures.js";
import { inLanes } from "../../fleet/load.js";
import { LONGEST_BOUND } from "../../fleet/sdk.js";
import { runWrk, type Served } from "../../fleet/wrk.js";

interface Side {
  readonly name: string;
  /** The side of the same proxy that asks nobody. */
  readonly baseline?: string;
  readonly url: string;
  readonly cookies: readonly string[];
  readonly processes: Processes;
}

type Rounds = Record<string, (Served & Throughput)[]>;

const RIVAL = "nginx with express-session";

export const scenario: Scenario = {
  question: "What does the edge add to a request through a proxy, and how many can one answer?",
  async run(bench) {
    const users = bench.quick ? 10 : 1_000;
    const sides = await openSides(bench, users);
    for (const { name, url, baseline } of sides) {
      if (baseline !== undefined) assert.equal((await fetch(url)).status, 401, name);
    }
    const full = await load(bench, sides, { rounds: 4, flags: [] });
    const few = sides.filter(({ name }) => !/assertions|^the edge/.test(name));
    const lone = await load(bench, few, { rounds: 3, flags: ["-c1", "-d1s"] });
    function compare(over: string, under?: string): Figure[] {
      return under === undefined ? [] : [ratio(`${over} / ${under}`, rates(full, over, under))];
    }
    return {
      figures: [
        ...compare("nginx with the edge", RIVAL),
        ...sides.flatMap(({ name, baseline }) => compare(name, baseline)),
        ...sides.flatMap((side) => latencies(side, full, "50 connections")),
        ...few.flatMap((side) => latencies(side, lone, "1 connection")),
        ...throughputFigures(full),
      ],
      notes: [
        `The configurations of server/edge with one worker each, under wrk with the cookies of ${users} users in turn. The service is an nginx that answers 200.`,
        "A proxy alone is the same process on its route /login, which asks nobody. The edge alone is asked by wrk, over HTTP.",
        "Each connection sends its next request at once. So 50 saturate a side, and most of their latency is queueing.",
        "No request failed or was refused, and one without a cookie was.",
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
  const sent = { method: "GET", flags: [...flags, "-H", "X-Forwarded-Method: GET"] } as const;
  const runs = sides.map(
    (side) =>
      [
        side.name,
        () => measure(side.processes, () => runWrk(bench, { ...side, ...sent })),
      ] as const,
  );
  if (!bench.quick) return await interleave(bench, rounds, Object.fromEntries(runs));
  return Object.fromEntries(
    await Promise.all(
      runs.map(async ([name, run]): Promise<[string, Rounds[string]]> => [name, [await run()]]),
    ),
  );
}

/** The latency of a side, less that of its baseline in the same round if it has one. */
function latencies({ name, baseline }: Side, rounds: Rounds, width: string): Figure[] {
  const kind = baseline === undefined ? "latency" : "added latency";
  return (["p50", "p99"] as const).map((percentile) => {
    const key = `${percentile}Ms` as const;
    const samples = rounds[name]?.map(
      (round, at) => round[key] - (rounds[baseline ?? ""]?.[at]?.[key] ?? 0),
    );
    return cost(`${name}: ${kind} at ${width}, ${percentile}`, "ms", samples ?? []);
  });
}

async function openSides(bench: Bench, users: number): Promise<Side[]> {
  const { port: service } = await startProxy(bench, "nginx", {
    ...{ http: 1, grpc: 1, service: 1 },
    edit: (text) => text.replace("if ($is_ambiguous) { return 400; }", "return 200 ok;"),
  });
  const { http, grpc, cookies, processes } = await openEdge(bench, users);
  const auth = `http://127.0.0.1:${http}/v1/auth`;
  const sides: Side[] = [
    { name: "the edge alone", url: `${auth}/user`, cookies, processes },
    { name: "the edge alone, with assertions", url: `${auth}/payment`, cookies, processes },
    await openRival(bench, users, service),
  ];
  for (const name of PROXIES) {
    const { port, child } = await startProxy(bench, name, { http, grpc, service });
    const [origin, baseline] = [`http://127.0.0.1:${port}`, `${name} alone`];
    const asking = { baseline, cookies, processes: { proxy: child.pid, ...processes } };
    sides.push(
      { name: baseline, url: `${origin}/login`, cookies, processes: { proxy: child.pid } },
      { ...asking, name: `${name} with the edge`, url: `${origin}/` },
      { ...asking, name: `${name} with assertions`, url: `${origin}/payment` },
    );
  }
  return sides;
}

/** Starts an edge whose rule `payment` differs from `user` by its assertions alone, and fills it. */
async function openEdge(bench: Bench, users: number) {
  const redis = await startRedis(bench);
  const replica = await startAuthority(bench, redis, { env: bench.quick ? LONGEST_BOUND : {} });
  const { privateKey } = generateKeyPairSync("ed25519");
  writeFileSync(join(bench.folder, "key.pem"), privateKey.export({ type: "pkcs8", format: "pem" }));
  const file = join(bench.folder, "edge.yaml");
  const rules = { user: {}, payment: { audience: "shop" } };
  const assertions = { issuer: "https://shop.example", key_files: ["key.pem"] };
  writeFileSync(file, JSON.stringify({ tenant: TENANT, rules, assertions }));
  const { profileFolder } = bench;
  const edge = startBuilt(bench, "server/src/cli/coatcheck.ts", {
    args: ["edge", file, `--target=${replica.address}`, "--http=0", "--grpc=0"],
    nodeArgs:
      profileFolder === undefined
        ? []
        : ["--cpu-prof", `--cpu-prof-dir=${profileFolder}`, "--cpu-prof-name=edge.cpuprofile"],
  });
  bench.defer(() => edge.kill("SIGTERM"));
  const [, http = "", grpc] = await edge.waitForLine(/listens: http \S+:(\d+), grpc \S+:(\d+)/);
  const cookies = (await seedSessions(replica.address, users)).map(
    ({ token }) => `__Host-session=${token}`,
  );
  await inLanes({ count: users, width: 16 }, (at) =>
    eventually(async () => {
      const headers = { cookie: cookies[at] ?? "", "x-forwarded-method": "GET" };
      const answer = await fetch(`http://127.0.0.1:${http}/v1/auth/payment`, { headers });
      return answer.headers.get("x-session-assertion")?.startsWith("ey");
    }),
  );
  const processes = { edge: edge.pid, "server and Redis": [replica.child.pid, redis.pid] };
  return { http: Number(http), grpc: Number(grpc), cookies, processes };
}

/** Starts the same nginx, asking the page of an Express application that only users get. */
async function openRival(bench: Bench, users: number, service: number): Promise<Side> {
  const redis = await startRedis(bench);
  const app = await startApp(bench, "express-session", [redis.url]);
  const cookies: string[] = [];
  await inLanes({ count: users, width: 16 }, async () => cookies.push(await logIn(app)));
  const { port, child } = await startProxy(bench, "nginx", {
    ...{ http: Number(new URL(app.origin).port), grpc: 1, service },
    // It is asked by HEAD as the edge is, and so keeps its connections too.
    edit: (text) =>
      text
        .replace("/_edge/v1/auth/user", "/_edge/me")
        .replace("proxy_method $edge_method", "proxy_method HEAD"),
  });
  const processes = { proxy: child.pid, app: app.child.pid, Redis: redis.pid };
  return {
    name: RIVAL,
    baseline: "nginx alone",
    url: `http://127.0.0.1:${port}/`,
    cookies,
    processes,
  };
}
