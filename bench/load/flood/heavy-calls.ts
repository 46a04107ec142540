import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { type ClientHttp2Session, connect } from "node:http2";

import {
  BatchValidateSessionsRequest,
  ListSessionsRequest,
  RevocationReason,
  TouchSessionsRequest,
  TouchSessionsRequest_Item,
  ValidateSessionRequest,
  ValidationOutcome,
} from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";

import { grpcMessage } from "../../../test/kit/clients/http2-frames.js";
import { SessionApi } from "../../../test/kit/clients/session-api.js";
import {
  callersSection,
  ConfigurationOnDisk,
  newServiceKey,
} from "../../../test/kit/deployment/callers.js";
import { type Child, startChild } from "../../../test/kit/process/child.js";
import { freePort } from "../../../test/kit/process/free-port.js";
import { type RedisServer, startRedis } from "../../../test/kit/redis/start-redis.js";
import type { Finding, Scenario } from "../../../test/kit/scenario.js";
import { TestCa } from "../../../test/kit/tls/certificates.js";

/*
 * Floods an authority with the heaviest calls that its contract allows, from one caller that
 * sends the next as soon as one is answered or refused, and never waits as it is told. What
 * becomes of another caller beside it depends on the machine, so this is no test.
 */

const FLOOD_MS = 10_000;
const CONNECTIONS = 4;
const SESSIONS = 500;
const SESSION_BYTES = 8000;
const DEADLINE_MS = 1000;
const PAUSE_MS = 20;
const ALIVE_SHARE = 0.98;
const GROWTH_MAX_MIB = 400;
const SERVICE = "/coatcheck.v1.SessionService";

/** A call that the flood repeats. */
interface HeavyCall {
  readonly path: string;
  readonly outstanding: number;
  readonly message: Buffer;
}

/** The tokens and ids of large sessions of one subject, all in one partition. */
interface Prepared {
  readonly tokens: readonly string[];
  readonly sessionIds: readonly string[];
}

function batches({ tokens }: Prepared): HeavyCall {
  const items = tokens
    .slice(0, 256)
    .map((token) => ValidateSessionRequest.create({ tenantId: "acme", token }));
  const request = BatchValidateSessionsRequest.create({ items });
  return {
    path: `${SERVICE}/BatchValidateSessions`,
    outstanding: 200,
    message: grpcMessage(BatchValidateSessionsRequest.encode(request).finish()),
  };
}

function lists(): HeavyCall {
  const request = ListSessionsRequest.create({ tenantId: "acme", subject: "heavy", pageSize: 500 });
  return {
    path: `${SERVICE}/ListSessions`,
    outstanding: 64,
    message: grpcMessage(ListSessionsRequest.encode(request).finish()),
  };
}

function touches({ tokens, sessionIds }: Prepared): HeavyCall {
  const uses = tokens.map((token, index) =>
    TouchSessionsRequest_Item.create({
      sessionId: sessionIds[index] ?? "",
      tokenSha256: createHash("sha256").update(token).digest(),
    }),
  );
  const request = TouchSessionsRequest.create({ items: [...uses, ...uses] });
  return {
    path: `${SERVICE}/TouchSessions`,
    outstanding: 200,
    message: grpcMessage(TouchSessionsRequest.encode(request).finish()),
  };
}

/** The floods of heavy calls, in plaintext and over TLS. */
export const HEAVY_CALLS: readonly Scenario[] = [false, true].flatMap((tls) =>
  [
    {
      name: "batches",
      description: "200 concurrent batches of 256 sessions of 8 KiB",
      make: batches,
    },
    { name: "lists", description: "64 concurrent pages of 500 sessions of 8 KiB", make: lists },
    { name: "touches", description: "200 concurrent calls with 1,000 touches each", make: touches },
  ].map(({ name, description, make }) => ({
    name: `${name}${tls ? "-tls" : ""}`,
    description,
    run: async () => await runFlood(tls, make),
  })),
);

async function runFlood(
  tls: boolean,
  make: (prepared: Prepared) => HeavyCall,
): Promise<readonly Finding[]> {
  const redis = await startRedis();
  const ca = tls ? new TestCa() : undefined;
  const [flood, calm] = [newServiceKey(), newServiceKey()];
  const configuration = new ConfigurationOnDisk({
    policies: { default: { max_sessions_per_subject: SESSIONS } },
    limits: { creates_per_subject_max: 0 },
    ...callersSection([
      { name: "flood", roles: ["validator", "auditor"], tenants: "*", key: flood },
      { name: "calm", roles: ["issuer", "validator", "revoker"], tenants: "*", key: calm },
    ]),
  });
  const { child, address } = await startAuthority({ redis, ca, configuration });
  const security = ca === undefined ? credentials.createInsecure() : credentials.createSsl(ca.cert);
  const api = new SessionApi(address, { security, serviceKey: calm });
  const connections: ClientHttp2Session[] = [];
  try {
    await new Promise<void>((resolve, reject) => {
      api.client.waitForReady(Date.now() + 20_000, (error) => {
        if (error) reject(error);
        else resolve();
      });
    });
    const call = make(await prepare(api));
    while (connections.length < CONNECTIONS) {
      const url = `${tls ? "https" : "http"}://${address}`;
      connections.push(connect(url, ca && { ca: ca.cert }).on("error", () => undefined));
    }
    return await measure({ api, child }, async () => await send(connections, call, flood));
  } finally {
    for (const connection of connections) connection.destroy();
    api.close();
    await child.kill();
    await redis.close();
    configuration.remove();
    ca?.remove();
  }
}

async function startAuthority(parts: {
  readonly redis: RedisServer;
  readonly ca: TestCa | undefined;
  readonly configuration: ConfigurationOnDisk;
}): Promise<{ readonly child: Child; readonly address: string }> {
  const address = `127.0.0.1:${String(await freePort())}`;
  const certificate = parts.ca?.issue({ names: "IP:127.0.0.1" });
  const child = startChild("server/src/main.ts", {
    env: {
      COATCHECK_LISTEN: address,
      COATCHECK_REDIS_URL: parts.redis.url,
      COATCHECK_DANGEROUS_REDIS: "1",
      COATCHECK_CONFIG: parts.configuration.path,
      COATCHECK_TLS_CERT: certificate?.certPath,
      COATCHECK_TLS_KEY: certificate?.keyPath,
    },
  });
  return { child, address };
}

async function prepare(api: SessionApi): Promise<Prepared> {
  const attributes = new Map([["large", "x".repeat(SESSION_BYTES)]]);
  const tokens: string[] = [];
  const sessionIds: string[] = [];
  while (tokens.length < SESSIONS) {
    // A busy machine may fail one.
    const created = await api.create({ subject: "heavy", attributes }).catch(() => undefined);
    if (created === undefined) continue;
    tokens.push(created.token);
    sessionIds.push(created.session?.sessionId ?? "");
  }
  return { tokens, sessionIds };
}

/**
 * Keeps the calls outstanding for the time of the flood; returns how many were served, and sent.
 */
async function send(
  connections: readonly ClientHttp2Session[],
  { path, outstanding, message }: HeavyCall,
  key: string,
): Promise<{ readonly served: number; readonly sent: number }> {
  const endsAtMs = performance.now() + FLOOD_MS;
  const counted = { served: 0, sent: 0 };
  async function keepSending(connection: ClientHttp2Session): Promise<void> {
    while (performance.now() < endsAtMs && !connection.destroyed) {
      counted.sent += 1;
      if (await callOnce(connection, { path, message, key })) counted.served += 1;
    }
  }
  await Promise.all(
    Array.from({ length: outstanding }, async (_, index) => {
      const connection = connections[index % connections.length];
      if (connection !== undefined) await keepSending(connection);
    }),
  );
  return counted;
}

/** Sends a call and drops what comes; true if its status is OK. */
async function callOnce(
  connection: ClientHttp2Session,
  { path, message, key }: { path: string; message: Buffer; key: string },
): Promise<boolean> {
  return await new Promise((resolve) => {
    const stream = connection.request({
      ":method": "POST",
      ":path": path,
      "content-type": "application/grpc",
      te: "trailers",
      authorization: `Bearer ${key}`,
    });
    let status: unknown;
    for (const event of ["response", "trailers"]) {
      stream.on(event, (headers: Readonly<Record<string, unknown>>) => {
        status = headers["grpc-status"] ?? status;
      });
    }
    stream.on("error", () => undefined);
    stream.on("close", () => {
      resolve(status === "0");
    });
    stream.resume();
    stream.end(message);
  });
}

async function measure(
  { api, child }: { readonly api: SessionApi; readonly child: Child },
  flood: () => Promise<{ readonly served: number; readonly sent: number }>,
): Promise<readonly Finding[]> {
  const before = residentMiB(child);
  let peak = before;
  const watch = setInterval(() => {
    peak = Math.max(peak, residentMiB(child));
  }, 100);
  const { token } = await api.create({ subject: "calm" });
  const toRevoke: string[] = [];
  let isOver = false;
  /** Asks again and again, and tells how often it worked and how long it took. */
  async function repeat(name: string, share: number, ask: (n: number) => Promise<boolean>) {
    const times: number[] = [];
    let ok = 0;
    const failures = new Map<string, number>();
    while (!isOver) {
      const startedAtMs = performance.now();
      const works = await ask(times.length).catch((error: unknown) => {
        const reason = error instanceof Error ? error.message : "unknown";
        failures.set(reason, (failures.get(reason) ?? 0) + 1);
        return false;
      });
      if (works) ok += 1;
      times.push(performance.now() - startedAtMs);
      await sleep(PAUSE_MS);
    }
    times.sort((a, b) => a - b);
    const [p50, p99] = [0.5, 0.99].map((part) => times[Math.floor(part * times.length)] ?? NaN);
    const told = [...failures].map(([reason, count]) => `; ${String(count)} × ${reason}`).join("");
    return {
      name,
      value: `${String(ok)} of ${String(times.length)}, p50 ${ms(p50)}, p99 ${ms(p99)}${told}`,
      isWithin: ok >= share * times.length,
    };
  }
  const others = [
    repeat("validate", ALIVE_SHARE, async () => {
      const answer = await api.validate(token, {}, deadline());
      return answer.outcome === ValidationOutcome.VALID;
    }),
    repeat("create", ALIVE_SHARE, async (n) => {
      const { session } = await api.create({ subject: `calm-${String(n)}` }, deadline());
      toRevoke.push(session?.sessionId ?? "");
      return true;
    }),
    repeat("revoke", 1, async () => {
      const value = toRevoke.shift();
      if (value === undefined) return true;
      const reason = RevocationReason.USER_LOGOUT;
      return (await api.revoke({ target: { $case: "sessionId", value }, reason })).found;
    }),
  ];
  const { served, sent } = await flood();
  isOver = true;
  const found = await Promise.all(others);
  clearInterval(watch);
  return [
    ...found,
    {
      name: "the flood itself",
      value: `${String(served)} of ${String(sent)} served`,
      isWithin: served > 0,
    },
    {
      name: "RSS",
      value: `${String(before)} MiB before, ${String(peak)} at the peak, limit ${String(before + GROWTH_MAX_MIB)}`,
      isWithin: peak <= before + GROWTH_MAX_MIB,
    },
  ];
}

function deadline(): { readonly deadline: number } {
  return { deadline: Date.now() + DEADLINE_MS };
}

function ms(value: number | undefined): string {
  return `${(value ?? NaN).toFixed(0)} ms`;
}

function residentMiB({ pid }: Child): number {
  const status = readFileSync(`/proc/${String(pid)}/status`, "utf8");
  return Math.round(Number(/VmRSS:\s+(\d+)/.exec(status)?.[1] ?? 0) / 1024);
}

async function sleep(delayMs: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, delayMs));
}
