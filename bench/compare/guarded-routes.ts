import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";

import { createSessionClient } from "@coatcheck/client";
import { SignJWT } from "jose";

import {
  type Burst,
  BURST_SIZE,
  type Connect,
  overGrpc,
  overHttp,
  type RequestHeaders,
} from "../load/bursts.ts";
import { type Setup, startSetup } from "../load/setup.ts";
import { runConcurrently } from "../runner/concurrency.ts";
import { pinToCores } from "../runner/cores.ts";
import { startCpuCount } from "../runner/cpu.ts";
import type { Bench, Figure, Findings, Table } from "../runner/scenario.ts";
import { cost, ratio } from "../runner/statistics.ts";
import { type App, startApp } from "./apps.ts";
import { sdkEnvironment, userCount } from "./express-rounds.ts";

/* Measures a service's CPU time for a cache hit behind each adapter. */

interface Framework {
  readonly label: string;
  readonly connect: Connect;
  readonly usesJsonwebtoken: boolean;
}

const BROWSER = overHttp("GET /me", {
  "user-agent":
    "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36",
  accept: "*/*",
});
const CONNECT = overHttp("POST /shop.Account/Me", {
  "user-agent": "connect-es/2.1.2",
  "content-type": "application/proto",
  "content-length": "0",
});

/** By the name of the service's file, which is also that of its part. */
export const FRAMEWORKS: Readonly<Record<string, Framework>> = {
  "route-express": { label: "Express", connect: BROWSER, usesJsonwebtoken: true },
  "route-fastify": { label: "Fastify", connect: BROWSER, usesJsonwebtoken: false },
  "route-hono": { label: "Hono", connect: BROWSER, usesJsonwebtoken: false },
  "route-grpc": { label: "grpc-js", connect: overGrpc("/shop.Account/Me"), usesJsonwebtoken: true },
  "route-connect": { label: "Connect", connect: CONNECT, usesJsonwebtoken: true },
};

/** Each side's arguments. The control is a second process of the floor, which shows the noise. */
const GUARDS = {
  bare: ["bare"],
  floor: ["floor"],
  control: ["floor"],
  adapter: ["adapter"],
  JWT: ["jwt"],
  "tuned JWT": ["jwt", "key-object"],
};
type Side = keyof typeof GUARDS;

/** The machine's speed drifts within a second, so the sides take much shorter turns. */
const TURN_MS = 20;
const TURNS_PER_ROUND = 50;
const WARM_UP_ROUNDS = 4;
const ROUNDS = 8;

export const ROUTES_TABLE: Table = {
  heading: "CPU per request",
  rows: Object.fromEntries(Object.values(FRAMEWORKS).map(({ label }) => [label, label])),
  columns: {
    "Bare route": "*: CPU of bare",
    Floor: "*: CPU of floor",
    Adapter: "*: CPU of adapter",
    "JWT middleware": "*: CPU of JWT",
    "Tuned JWT middleware": "*: CPU of tuned JWT",
  },
};

interface Context {
  readonly setup: Setup;
  readonly secret: string;
  readonly tokens: readonly string[];
  readonly jwts: readonly string[];
}

interface Service {
  readonly side: Side;
  readonly app: App;
  readonly burst: Burst;
}

export async function measureRoutes(bench: Bench): Promise<Findings> {
  const chosen = Object.entries(FRAMEWORKS).filter(([name]) => bench.parts.includes(name));
  if (chosen.length === 0) return { figures: [] };
  const context = await prepare(bench);
  const { child, redis } = context.setup;
  const figures: Figure[] = [];
  let pinning = "";
  for (const [name, framework] of chosen) {
    const services = await startServices(bench, { name, ...framework }, context);
    pinning = pinToCores(
      { "the load generator": process.pid, "the authority": child.pid, Redis: redis.pid },
      { "the services": services.map(({ app }) => app.child.pid) },
    );
    const rounds: Record<string, number>[] = [];
    const [warmUps, count] = bench.quick ? [0, 1] : [WARM_UP_ROUNDS, ROUNDS];
    for (let round = 1 - warmUps; round <= count; round += 1) {
      bench.progress(`${framework.label}: ${round > 0 ? `round ${round} of ${count}` : "warm-up"}`);
      const cpuUs = await runRound(services, bench.quick ? 5 : TURNS_PER_ROUND);
      if (round > 0) rounds.push(cpuUs);
    }
    figures.push(...figuresOf(framework.label, rounds));
    await Promise.all(services.map(({ app }) => app.child.kill("SIGTERM")));
  }
  return {
    figures,
    notes: [
      "The CPU time per request is that of a service with one almost empty route, whose validations are cache hits. The floor is one hook that reads the token, awaits `validate` and, except in gRPC, sets `Cache-Control`. The adapter has default options, and `require()` guards the route. The JWT middleware is express-jwt, @fastify/jwt, hono/jwt, or an interceptor with jsonwebtoken, with HS256 and no cache. Its secret is a string, as the manuals show. The tuned variant passes a `KeyObject`, which jsonwebtoken checks much faster. The control is a second process of the floor.",
      `A framework's services take turns of ${TURN_MS} ms, in which they get bursts of ${BURST_SIZE} requests without TLS, so all have the same pattern of arrivals. Every request succeeded, and each guard refused requests without a token. ${pinning}`,
    ],
  };
}

/** Starts an authority, and creates a session and a JWT for each user. */
async function prepare(bench: Bench): Promise<Context> {
  const setup = await startSetup(bench, { name: "authority-of-routes" });
  const login = setup.caller("login");
  await using sessions = createSessionClient({
    target: login["COATCHECK_TARGET"] ?? "",
    credentials: {
      rootCertificatesFile: login["COATCHECK_CA"] ?? "",
      certificateChainFile: login["COATCHECK_CERT"] ?? "",
      privateKeyFile: login["COATCHECK_CERT_KEY"] ?? "",
    },
    tenantId: "acme",
    clientName: "login",
    deadlineMs: 30_000,
  });
  const secret = randomBytes(32).toString("hex");
  const [tokens, jwts]: [string[], string[]] = [[], []];
  await runConcurrently({ count: userCount(bench), width: 16 }, async () => {
    const subject = randomUUID();
    tokens.push((await sessions.create({ subject })).token.reveal());
    const jwt = new SignJWT().setProtectedHeader({ alg: "HS256", typ: "JWT" }).setSubject(subject);
    jwts.push(await jwt.setIssuedAt().setExpirationTime("1h").sign(Buffer.from(secret)));
  });
  return { setup, secret, tokens, jwts };
}

async function startServices(
  bench: Bench,
  { name, connect, usesJsonwebtoken }: Framework & { readonly name: string },
  { setup, secret, tokens, jwts }: Context,
): Promise<Service[]> {
  const env = { ...sdkEnvironment(bench, setup), JWT_SECRET: secret };
  const users = tokens.map((token) =>
    connect === BROWSER ? { cookie: `__Host-session=${token}` } : bearer(token),
  );
  const services: Service[] = [];
  for (const [side, args] of Object.entries(GUARDS) as [Side, string[]][]) {
    if (side === "tuned JWT" && !usesJsonwebtoken) continue;
    const app = await startApp(bench, name, { args, env, profile: `${name}-${side}` });
    const anonymous = await connect(bench, app.origin, [{}]);
    assert.equal(await anonymous(), side === "bare" ? BURST_SIZE : 0, `${name} ${side}`);
    services.push({ side, app, burst: anonymous });
  }
  // A server closes idle connections, so connect when all have started.
  return await Promise.all(
    services.map(async ({ side, app }) => {
      const burst = await connect(
        bench,
        app.origin,
        side.endsWith("JWT") ? jwts.map(bearer) : users,
      );
      return { side, app, burst };
    }),
  );
}

function bearer(token: string): RequestHeaders {
  return { authorization: `Bearer ${token}` };
}

/** Returns each side's CPU time per request, in µs. */
async function runRound(services: Service[], turns: number): Promise<Record<string, number>> {
  const pids = services.map(({ side, app }) => [side, app.child.pid] as const);
  const cpuSince = startCpuCount(Object.fromEntries(pids));
  const requests: Record<string, number> = {};
  for (let turn = 0; turn < turns; turn += 1) {
    for (const { side, burst } of turn % 2 === 0 ? services : services.toReversed()) {
      for (const endMs = performance.now() + TURN_MS; performance.now() < endMs;) {
        assert.equal(await burst(), BURST_SIZE, `A request to the side "${side}" failed`);
        requests[side] = (requests[side] ?? 0) + BURST_SIZE;
      }
    }
  }
  const used = Object.entries(cpuSince());
  return Object.fromEntries(used.map(([side, us]) => [side, us / (requests[side] ?? NaN)]));
}

function figuresOf(label: string, rounds: readonly Record<string, number>[]): Figure[] {
  function cpu(side: string): Figure {
    const samples = rounds.map((round) => round[side] ?? NaN);
    return cost(`${label}: CPU of ${side}`, "µs", samples);
  }
  function compare(side: Side, other: Side, atMost?: number): Figure {
    const name = `${label}: CPU of the ${side}, relative to the ${other}`;
    return ratio(name, [cpu(side), cpu(other)], atMost === undefined ? {} : { atMost });
  }
  return [
    compare("adapter", "floor", 1.15),
    compare("adapter", "JWT", 1),
    compare("control", "floor"),
    ...Object.keys(rounds[0] ?? {}).map(cpu),
  ];
}
