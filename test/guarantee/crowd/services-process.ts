// The process behind a `ServiceFleet`: many services, each with its own SDK client. They validate
// shared sessions, log users in and out, and receive revocations. It prints a report every second.
// SIGTERM stops only the load. SIGUSR2 blocks the event loop, as a long computation would.

import { PARTITION_COUNT } from "#server/session/partition.ts";
import type { SessionClient, Token } from "@coatcheck/client";

import { createTestClient } from "../../kit/clients/sdk.ts";
import { type FleetOptions, type FleetReport, sharedMs } from "../../kit/services/service-fleet.ts";

const TICK_MS = 20;
const REPORT_MS = 1_000;
/** Services connect in batches to avoid a connection storm. */
const CONNECT_BATCH = 20;
/** Generous, so that a busy machine does not make calls fail. */
const DEADLINE_MS = 10_000;
/** Longer than L plus the time until the authority has a message to send. */
const BLOCKED_MS = 25_000;

interface Service {
  readonly sdk: SessionClient;
  received: number;
}

const options = JSON.parse(process.argv[2] ?? "") as FleetOptions;
const counts = { valid: 0, invalid: 0, unavailable: 0, lastValidAtMs: 0, revoked: 0 };
const failures: Record<string, number> = {};
const revokedAtMs = new Map<string, number>();
const services: Service[] = [];
let latenciesMs: number[] = [];
let isLoadRunning = true;
let inFlight = 0;
let turn = 0;
let visitors = 0;

const tokens = await createSessions(await addService());
while (services.length < options.services) {
  const missing = Math.min(CONNECT_BATCH, options.services - services.length);
  await Promise.all(Array.from({ length: missing }, addService));
}
process.once("SIGTERM", () => {
  isLoadRunning = false;
});
process.on("SIGUSR2", () => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BLOCKED_MS);
});
repeat(options.validationsPerSecond, validateNext);
repeat(options.loginsPerSecond, logInAndOut);
setInterval(report, REPORT_MS);

async function addService(): Promise<SessionClient> {
  const sdk = createTestClient(options.target, { deadlineMs: DEADLINE_MS });
  await sdk.ready();
  const service = { sdk, received: 0 };
  sdk.onRevoked(({ target }) => {
    service.received += 1;
    const sinceMs = target.kind === "session" ? revokedAtMs.get(target.sessionId) : undefined;
    if (sinceMs !== undefined) latenciesMs.push(sharedMs() - sinceMs);
  });
  services.push(service);
  return sdk;
}

async function createSessions(sdk: SessionClient): Promise<readonly string[]> {
  const created = Array.from({ length: options.sessions }, async (_none, index) => {
    const { token } = await sdk.create({ subject: `user-${String(process.pid)}-${String(index)}` });
    return token.reveal();
  });
  return await Promise.all(created);
}

/** Starts `step` at a fixed rate, however long it takes and however late the timers fire. */
function repeat(perSecond: number, step: () => Promise<void>): void {
  const startedAtMs = sharedMs();
  let started = 0;
  setInterval(() => {
    const due = ((sharedMs() - startedAtMs) / 1000) * perSecond;
    for (; started < due; started += 1) {
      if (isLoadRunning) startStep(step);
    }
  }, TICK_MS);
}

function startStep(step: () => Promise<void>): void {
  inFlight += 1;
  step()
    .catch((error: unknown) => {
      const message = error instanceof Error ? error.message : String(error);
      failures[message] = (failures[message] ?? 0) + 1;
    })
    .finally(() => {
      inFlight -= 1;
    });
}

/** Cycles through every combination of service and session. */
async function validateNext(): Promise<void> {
  turn += 1;
  const token = tokens[Math.floor(turn / services.length) % tokens.length];
  const startedAtMs = sharedMs();
  const result = await services[turn % services.length]?.sdk.validate(token);
  const kind = result?.kind === "valid" || result?.kind === "invalid" ? result.kind : "unavailable";
  counts[kind] += 1;
  if (kind === "valid") counts.lastValidAtMs = Math.max(counts.lastValidAtMs, startedAtMs);
}

/** The first validation goes to the authority, and the second must reject the token. */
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
  const result = await sdk.validate(token);
  if (result.kind !== kind) throw new Error(`a session is ${result.kind} and not ${kind}`);
}

function report(): void {
  const all = services.map(({ sdk }) => sdk.status());
  const received = services.map((service) => service.received);
  const line: FleetReport = {
    atMs: sharedMs(),
    isIdle: !isLoadRunning && inFlight === 0,
    services: services.length,
    streaming: all.filter(({ isStreaming }) => isStreaming).length,
    fresh: all.filter(({ state }) => state === "fresh").length,
    streamsOpened: sum(all.map(({ counters }) => counters.streamsOpened)),
    resets: sum(all.map(({ counters }) => resetsOf(counters.resets))),
    ...counts,
    hits: sum(all.map(({ counters }) => counters.hits)),
    receivedMin: Math.min(...received),
    receivedMax: Math.max(...received),
    receivedAfterMs: latenciesMs.toSorted((a, b) => a - b)[latenciesMs.length >> 1] ?? null,
    failures,
  };
  latenciesMs = [];
  process.stdout.write(`${JSON.stringify(line)}\n`);
}

/** One initial reset per partition is expected. Any other reset means a lost position. */
function resetsOf({ first = 0, ...others }: Readonly<Record<string, number>>): number {
  return sum(Object.values(others)) + Math.max(0, first - PARTITION_COUNT);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
