// The parts that all programs share: a clock, an authority, its clients and an HTTP server.

import { once } from "node:events";
import { Agent, createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";

import { systemRandomness } from "#client/base/random.ts";
import { MOVES, type Moves, movesOf } from "#client/mutations/moves.ts";
import {
  type Clock,
  type SessionClient,
  type SessionClientOptions,
  systemClock,
} from "@coatcheck/client";
import { createClient } from "redis";
import { inject, vi } from "vitest";

import { startTcpProxy } from "../../../kit/network/tcp-proxy.ts";
import { DAY, type Gate, MINUTE } from "./program.ts";
import { loadSdk } from "./sdk.ts";

/** Only the SDK's timers that report touches and refusals have this delay. */
const TOUCH_FLUSH_MS = 4_321;

/** The delay between two registrations of a migration, with these clients' jitter. */
const RENEWAL_MS = 22_500;

const LONG = { idleTimeoutMs: 400 * DAY, absoluteTimeoutMs: 400 * DAY, maxSessionsPerSubject: 0 };

const REAL_CLOCK: Clock = { ...systemClock };

/** Moves only in `advance`. express-session has no clock option, so this clock also controls `Date`. */
class SteppedClock implements Clock {
  readonly touchReports = new Set<() => void>();
  readonly renewals = new Set<() => void>();
  readonly monotonicMs = (): number => Date.now();
  readonly wallMs = (): number => Date.now();
  readonly setTimer: Clock["setTimer"] = (delayMs, run, keepsAlive) => {
    const held = { [TOUCH_FLUSH_MS]: this.touchReports, [RENEWAL_MS]: this.renewals }[delayMs];
    if (held === undefined) return REAL_CLOCK.setTimer(delayMs, run, keepsAlive);
    held.add(run);
    return { cancel: () => void held.delete(run) };
  };

  advance(ms: number): void {
    vi.setSystemTime(Date.now() + ms);
  }
}

/** The methods through which an adapter can call the authority. */
const CALLS = [
  "validate",
  "beginLogin",
  "create",
  "get",
  "getPrivate",
  "list",
  "lookup",
  "update",
  "rotate",
  "recover",
  "importSession",
  "exchange",
  "revoke",
  "revokeImported",
] as const;

/** Holds up the calls of the one request that is running. */
class Stalls {
  running:
    | { pause(gate: Gate): Promise<void> | undefined; beforeCall(): Promise<void> | undefined }
    | undefined;

  at(gate: Gate): Promise<void> | undefined {
    return this.running?.pause(gate);
  }

  /** A stalled connection would also stop the instance's other requests, so this stalls one call. */
  install(client: SessionClient): SessionClient {
    for (const name of CALLS) {
      const call = Reflect.get(client, name) as ((...args: unknown[]) => unknown) | undefined;
      // An older release lacks some methods.
      if (call === undefined) continue;
      Reflect.set(client, name, (...args: unknown[]) => {
        const send = call.bind(client, ...args);
        return this.running?.beforeCall()?.then(send) ?? send();
      });
    }
    const moves = Reflect.get(client, MOVES) as Moves | undefined;
    if (moves !== undefined) {
      const move: Moves["move"] = async (...args) => {
        await this.running?.beforeCall();
        return await moves.move(...args);
      };
      Object.defineProperty(client, MOVES, { value: { ...moves, move } });
    }
    const [validate, update] = [client.validate.bind(client), client.update.bind(client)];
    client.validate = async (...args) => {
      const result = await validate(...args);
      await this.at("validation-result");
      return result;
    };
    client.update = async (...args) => {
      await this.at("update-call");
      return await update(...args);
    };
    return client;
  }
}

export type SharedContext = Awaited<ReturnType<typeof openSharedContext>>;

export async function openSharedContext() {
  const sdk = await loadSdk();
  vi.useFakeTimers({ toFake: ["Date"], now: Math.floor(Date.now() / 1_000) * 1_000 });
  const spies = [vi.spyOn(process, "emitWarning").mockReturnValue(), skipPauses(sdk.systemClock)];
  const clock = new SteppedClock();
  const stalls = new Stalls();
  const authority = await sdk.startTestAuthority({
    // Only its date moves. After a jump of its monotonic clock, it would report a lost store.
    clock: { ...REAL_CLOCK, monotonicMs: () => 0 },
    maxStalenessMs: MINUTE,
    noAudit: true,
    watch: { watchAgeMaxMs: Number.MAX_SAFE_INTEGER, pullIntervalMs: 2_000, syncPullSpacingMs: 0 },
    limits: { eventLoopDelayMaxMs: 0, queueDelayTargetMs: 0, createsPerSubjectMax: 0 },
    policies: {
      long: LONG,
      bound: { ...LONG, binding: { ipAddress: "enforce" } },
      private: { ...LONG, maxPrivateAttributeBytes: 256 },
    },
  });
  function connect(options: Partial<SessionClientOptions> = {}): SessionClient {
    return sdk.createSessionClient({
      target: authority.address,
      credentials: "plaintext",
      tenantId: "acme",
      clientName: "shop",
      clock,
      deadlineMs: MINUTE,
      touchFlushMs: TOUCH_FLUSH_MS,
      randomness: { ...systemRandomness, fraction: () => 0.5 },
      ...options,
    });
  }
  const clients = [stalls.install(connect()), stalls.install(connect())] as const;
  const otherCaller = connect();
  const proxy = await startTcpProxy({ targetPort: authority.port });
  const job = { proxy, client: connect({ target: proxy.address, clock: REAL_CLOCK }) };
  const redis = await createClient({ url: inject("redisUrl") }).connect();
  /** The listener for each request in flight, by its path. */
  const routes = new Map<string, RequestListener>();
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    routes.get(request.url ?? "")?.(request, response);
  }).listen(0, "127.0.0.1");
  const agent = new Agent({ keepAlive: true });
  async function close(): Promise<void> {
    server.close().closeAllConnections();
    await Promise.all([...clients, otherCaller, job.client, redis].map((client) => client.close()));
    await Promise.all([proxy.close(), authority.close()]);
    for (const spy of spies) spy.mockRestore();
    vi.useRealTimers();
  }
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

  /** Registers the tenant as moving, as a deployment with an old store does. */
  async function register(): Promise<void> {
    // An older release has no marks.
    if (!sdk.isCurrent) return;
    for (const client of clients) movesOf(client).register(() => undefined);
    const due = [...clock.renewals];
    clock.renewals.clear();
    for (const renew of due) renew();
    await until("both clients have registered", () => clock.renewals.size === clients.length);
  }

  /** Lets the marks expire. That of a tenant's revocation would refuse every later program's move. */
  async function forgetMarks(): Promise<void> {
    await advance(31 * DAY);
    await register();
  }

  await register();
  const { port } = server.address() as AddressInfo;
  const http = { agent, port };
  return {
    sdk,
    clock,
    clients,
    otherCaller,
    job,
    stalls,
    redis,
    routes,
    http,
    propagate,
    advance,
    forgetMarks,
    close,
  };
}

/** The SDK pauses in real time for a concurrent login to finish, but no other request is running. */
function skipPauses(clock: Clock) {
  return vi.spyOn(clock, "setTimer").mockImplementation((delayMs, run, keepsAlive) => {
    if (keepsAlive === undefined) return REAL_CLOCK.setTimer(delayMs, run);
    return { cancel: clearImmediate.bind(undefined, setImmediate(run)) };
  });
}

/** Polls in every turn of the event loop, because a timer would take longer than a step. */
async function until(condition: string, holds: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + 20_000;
  while (!holds()) {
    if (performance.now() > deadlineMs) throw new Error(`Timed out until ${condition}`);
    await nextTurn();
  }
}
