// The parts that all programs share: a clock, an authority, two clients and an HTTP server.

import { once } from "node:events";
import { Agent, createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";

import { systemRandomness } from "#client/base/random.js";
import { type Clock, type SessionClient, systemClock } from "@coatcheck/client";
import { startTestAuthority } from "@coatcheck/server/testing";
import { createClient } from "redis";
import { inject, onTestFinished, vi } from "vitest";

import { DAY, MINUTE } from "./program.js";
import { loadSdk } from "./sdk.js";

/** Only the SDK's timers that report touches and refusals have this delay. */
const TOUCH_FLUSH_MS = 4_321;

const LONG = { idleTimeoutMs: 400 * DAY, absoluteTimeoutMs: 400 * DAY, maxSessionsPerSubject: 0 };

/** Moves only in `advance`. express-session has no clock option, so this clock also controls `Date`. */
class SteppedClock implements Clock {
  readonly touchReports = new Set<() => void>();
  readonly monotonicMs = (): number => Date.now();
  readonly wallMs = (): number => Date.now();
  readonly setTimer: Clock["setTimer"] = (delayMs, run, keepsAlive) => {
    if (delayMs !== TOUCH_FLUSH_MS) return systemClock.setTimer(delayMs, run, keepsAlive);
    this.touchReports.add(run);
    return { cancel: () => void this.touchReports.delete(run) };
  };

  advance(ms: number): void {
    vi.setSystemTime(Date.now() + ms);
  }
}

export type SharedContext = Awaited<ReturnType<typeof openSharedContext>>;

export async function openSharedContext() {
  const sdk = await loadSdk();
  vi.useFakeTimers({ toFake: ["Date"], now: Math.floor(Date.now() / 1_000) * 1_000 });
  const warnings = vi.spyOn(process, "emitWarning").mockReturnValue();
  const clock = new SteppedClock();
  const authority = await startTestAuthority({
    clock,
    maxStalenessMs: MINUTE,
    noAudit: true,
    watch: { watchAgeMaxMs: Number.MAX_SAFE_INTEGER, pullIntervalMs: 2_000 },
    limits: { eventLoopDelayMaxMs: 0, queueDelayTargetMs: 0, createsPerSubjectMax: 0 },
    policies: {
      long: LONG,
      bound: { ...LONG, binding: { ipAddress: "enforce" } },
      private: { ...LONG, maxPrivateAttributeBytes: 256 },
    },
  });
  function connect(): SessionClient {
    return sdk.createSessionClient({
      target: authority.address,
      credentials: "plaintext",
      tenantId: "acme",
      clientName: "shop",
      clock,
      deadlineMs: MINUTE,
      touchFlushMs: TOUCH_FLUSH_MS,
      randomness: { ...systemRandomness, fraction: () => 0.5 },
    });
  }
  const clients = [connect(), connect()] as const;
  const redis = await createClient({ url: inject("redisUrl") }).connect();
  /** The listener for each request in flight, by its path. */
  const routes = new Map<string, RequestListener>();
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    routes.get(request.url ?? "")?.(request, response);
  }).listen(0, "127.0.0.1");
  const agent = new Agent({ keepAlive: true });
  onTestFinished(async () => {
    server.close().closeAllConnections();
    await Promise.all([...clients.map((client) => client.close()), redis.close()]);
    await authority.close();
    warnings.mockRestore();
    vi.useRealTimers();
  });
  await Promise.all([once(server, "listening"), ...clients.map((client) => client.ready())]);

  /** Waits until both caches have every event, so that staleness excuses nothing. */
  async function propagate(): Promise<void> {
    const { heads } = authority.stats();
    function isBehind(client: SessionClient): boolean {
      const { partitions, inFlight } = client.status();
      // After an event, a client validates the tokens that it follows again.
      if (inFlight > 0) return true;
      return heads.some(
        (head) => (partitions[head.partition]?.applied?.sequence ?? 0) < head.sequence,
      );
    }
    await until("the caches have every event", () => !clients.some(isBehind));
  }

  /** Lets time pass, after the clients have reported the activity that their caches served. */
  async function advance(ms: number): Promise<void> {
    function reported(): number[] {
      return clients
        .map((each) => each.status().counters)
        .map((all) => all.touchesReported + all.refusalsReported);
    }
    for (const report of [...clock.touchReports]) {
      const before = String(reported());
      clock.touchReports.delete(report);
      report();
      await until("the touches are reported", () => String(reported()) !== before);
    }
    clock.advance(ms);
  }

  const { port } = server.address() as AddressInfo;
  return { sdk, clock, clients, redis, routes, http: { agent, port }, propagate, advance };
}

/** Polls in every turn of the event loop, because a timer would take longer than a step. */
async function until(condition: string, holds: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + 20_000;
  while (!holds()) {
    if (performance.now() > deadlineMs) throw new Error(`Timed out until ${condition}`);
    await nextTurn();
  }
}
