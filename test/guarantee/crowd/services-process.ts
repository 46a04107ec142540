// Many services in one process, each with an SDK of its own, for `services.ts`. They validate
// sessions that they share, log users in and out, and hear of revocations. A line a second
// says how they are. SIGTERM ends the load and not the process. SIGUSR2 blocks the
// event loop for a while, as a long computation would.

import { PARTITION_COUNT } from "#server/session/partition.js";
import type { SessionClient, Token } from "@coatcheck/client";

import { createTestClient } from "../../kit/clients/sdk.js";
import { type FleetOptions, type FleetReport, sharedMs } from "../../kit/services/service-fleet.js";

const TICK_MS = 20;
const REPORT_MS = 1_000;
/** The services that open their connections side by side: all at once would be a storm. */
const TOGETHER = 20;
/** Patience for a busy machine: what fails within it is a failure. */
const DEADLINE_MS = 10_000;
/** Longer than L and the time that the authority needs to have something to say. */
const BLOCKED_MS = 25_000;

/** One service, and the number of revocations that it heard of. */
interface Service {
  readonly sdk: SessionClient;
  heard: number;
}

const orders = JSON.parse(process.argv[2] ?? "") as FleetOptions;
const counts = { valid: 0, invalid: 0, unavailable: 0, lastValidAtMs: 0, revoked: 0 };
const failures: Record<string, number> = {};
const revokedAtMs = new Map<string, number>();
const services: Service[] = [];
let heardAfterMs: number[] = [];
let isLoaded = true;
let underWay = 0;
let turn = 0;
let visitors = 0;

const tokens = await createSessions(await addService());
while (services.length < orders.services) {
  const missing = Math.min(TOGETHER, orders.services - services.length);
  await Promise.all(Array.from({ length: missing }, addService));
}
process.once("SIGTERM", () => {
  isLoaded = false;
});
process.on("SIGUSR2", () => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BLOCKED_MS);
});
repeat(orders.validationsPerSecond, validateNext);
repeat(orders.loginsPerSecond, logInAndOut);
setInterval(report, REPORT_MS);

async function addService(): Promise<SessionClient> {
  const sdk = createTestClient(orders.target, { deadlineMs: DEADLINE_MS });
  await sdk.ready();
  const service = { sdk, heard: 0 };
  sdk.onRevoked(({ target }) => {
    service.heard += 1;
    const sinceMs = target.kind === "session" ? revokedAtMs.get(target.sessionId) : undefined;
    if (sinceMs !== undefined) heardAfterMs.push(sharedMs() - sinceMs);
  });
  services.push(service);
  return sdk;
}

async function createSessions(sdk: SessionClient): Promise<readonly string[]> {
  const created = Array.from({ length: orders.sessions }, async (_none, index) => {
    const { token } = await sdk.create({ subject: `user-${String(process.pid)}-${String(index)}` });
    return token.reveal();
  });
  return await Promise.all(created);
}

/** Takes so many steps a second, however long each takes and however late the timers run. */
function repeat(perSecond: number, step: () => Promise<void>): void {
  const startedAtMs = sharedMs();
  let taken = 0;
  setInterval(() => {
    const due = ((sharedMs() - startedAtMs) / 1000) * perSecond;
    for (; taken < due; taken += 1) {
      if (isLoaded) take(step);
    }
  }, TICK_MS);
}

function take(step: () => Promise<void>): void {
  underWay += 1;
  step()
    .catch((error: unknown) => {
      const message = error instanceof Error ? error.message : String(error);
      failures[message] = (failures[message] ?? 0) + 1;
    })
    .finally(() => {
      underWay -= 1;
    });
}

/** Validates one session after the other at each service, and the services take turns. */
async function validateNext(): Promise<void> {
  turn += 1;
  const token = tokens[Math.floor(turn / services.length) % tokens.length];
  const startedAtMs = sharedMs();
  const answer = await services[turn % services.length]?.sdk.validate(token);
  const kind = answer?.kind === "valid" || answer?.kind === "invalid" ? answer.kind : "unavailable";
  counts[kind] += 1;
  if (kind === "valid") counts.lastValidAtMs = Math.max(counts.lastValidAtMs, startedAtMs);
}

/** Lives the life of one session. The first validation is a call, and the last has to say no. */
async function logInAndOut(): Promise<void> {
  visitors += 1;
  const sdk = services[visitors % services.length]?.sdk;
  if (sdk === undefined) return;
  const { token, session } = await sdk.create({ subject: `visitor-${String(visitors)}` });
  await expectKind(sdk, token, "valid");
  revokedAtMs.set(session.sessionId, sharedMs());
  await sdk.revoke({ token });
  counts.revoked += 1;
  await expectKind(sdk, token, "invalid");
}

async function expectKind(sdk: SessionClient, token: Token, kind: string): Promise<void> {
  const answer = await sdk.validate(token);
  if (answer.kind !== kind) throw new Error(`a session is ${answer.kind} and not ${kind}`);
}

function report(): void {
  const all = services.map(({ sdk }) => sdk.status());
  const heard = services.map((service) => service.heard);
  const line: FleetReport = {
    atMs: sharedMs(),
    isIdle: !isLoaded && underWay === 0,
    services: services.length,
    streaming: all.filter(({ isStreaming }) => isStreaming).length,
    fresh: all.filter(({ state }) => state === "fresh").length,
    streamsOpened: sum(all.map(({ counters }) => counters.streamsOpened)),
    resets: sum(all.map(({ counters }) => resetsOf(counters.resets))),
    ...counts,
    hits: sum(all.map(({ counters }) => counters.hits)),
    receivedMin: Math.min(...heard),
    receivedMax: Math.max(...heard),
    receivedAfterMs: heardAfterMs.toSorted((a, b) => a - b)[heardAfterMs.length >> 1] ?? null,
    failures,
  };
  heardAfterMs = [];
  process.stdout.write(`${JSON.stringify(line)}\n`);
}

/** A client has a first position once in each partition. Any other reset is a loss. */
function resetsOf({ first = 0, ...others }: Readonly<Record<string, number>>): number {
  return sum(Object.values(others)) + Math.max(0, first - PARTITION_COUNT);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
