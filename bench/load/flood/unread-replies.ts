import { readFileSync } from "node:fs";
import { type ClientHttp2Session, connect } from "node:http2";

import {
  BatchValidateSessionsRequest,
  ValidateSessionRequest,
  ValidationOutcome,
} from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";

import { LIMITS } from "../../../server/src/configuration/limits.js";
import { grpcMessage } from "../../../test/kit/clients/http2-frames.js";
import { SessionApi } from "../../../test/kit/clients/session-api.js";
import { type Child, startChild } from "../../../test/kit/process/child.js";
import { freePort } from "../../../test/kit/process/free-port.js";
import type { Finding } from "../../../test/kit/scenario.js";
import { TestCa } from "../../../test/kit/tls/certificates.js";

/*
 * Floods an authority with what costs its caller nothing: replies of 2 MB that nobody reads,
 * and requests that never end. Its memory, and what becomes of somebody else, depend on the
 * machine, so this is a command and not a test.
 */

const MIB = 1024 * 1024;
const BATCHES = 600;
const BATCH_CONNECTIONS = 6;
const REQUESTS = 2048;
const REQUEST_CONNECTIONS = 8;
const BATCH = "/coatcheck.v1.SessionService/BatchValidateSessions";
const VALIDATE = "/coatcheck.v1.SessionService/ValidateSession";

// A caller's bytes, once more as Node and the system hold them, and what a busy process
// without any flood grows by.
const GROWTH_MAX_MIB = (2 * LIMITS.heldBytesPerCallerMax.default) / MIB + 150;
const ALIVE_SHARE = 0.98;

/** The two floods, in plaintext and over TLS. */
export const UNREAD_REPLIES = [false, true].flatMap((tls) => [
  {
    name: `unread-replies${tls ? "-tls" : ""}`,
    description: `${String(BATCHES)} batches whose 2 MB responses are never read`,
    run: async () => await runFlood(tls, sendBatches),
  },
  {
    name: `unended-requests${tls ? "-tls" : ""}`,
    description: `${String(REQUESTS)} requests that never end`,
    run: async () => await runFlood(tls, beginRequests),
  },
]);

/** An authority that is flooded. */
interface World {
  readonly child: Child;
  readonly api: SessionApi;
  readonly token: string;
  /** Opens a connection of the flood. */
  readonly connect: () => ClientHttp2Session;
}

async function runFlood(
  tls: boolean,
  flood: (world: World) => Promise<void>,
): Promise<readonly Finding[]> {
  const port = await freePort();
  const address = `127.0.0.1:${String(port)}`;
  const ca = tls ? new TestCa() : undefined;
  const child = startChild("server/src/main.ts", {
    env: { COATCHECK_LISTEN: address, COATCHECK_REDIS_URL: undefined, ...certificateOf(ca) },
  });
  const security = ca === undefined ? credentials.createInsecure() : credentials.createSsl(ca.cert);
  const api = new SessionApi(address, { security });
  const connections: ClientHttp2Session[] = [];
  try {
    await new Promise<void>((resolve, reject) => {
      api.client.waitForReady(Date.now() + 20_000, (error) => {
        if (error) reject(error);
        else resolve();
      });
    });
    const attributes = new Map([["large", "x".repeat(8000)]]);
    const { token } = await api.create({ attributes });
    const world: World = {
      child,
      api,
      token,
      connect: () => {
        const url = `${tls ? "https" : "http"}://${address}`;
        const connection = connect(url, ca && { ca: ca.cert });
        connection.on("error", () => undefined);
        connections.push(connection);
        return connection;
      },
    };
    return await measure(world, flood);
  } finally {
    for (const connection of connections) connection.destroy();
    api.close();
    await child.kill();
    ca?.remove();
  }
}

async function measure(
  world: World,
  flood: (world: World) => Promise<void>,
): Promise<readonly Finding[]> {
  const { child, api, token } = world;
  const before = residentMiB(child);
  let peak = before;
  const watch = setInterval(() => {
    peak = Math.max(peak, residentMiB(child));
  }, 100);
  const asked = { ok: 0, all: 0 };
  let isOver = false;
  async function ask(): Promise<void> {
    while (!isOver) {
      asked.all += 1;
      const answer = await api
        .validate(token, {}, { deadline: Date.now() + 5000 })
        .catch(() => undefined);
      if (answer?.outcome === ValidationOutcome.VALID) asked.ok += 1;
      await sleep(20);
    }
  }
  const asking = ask();
  await flood(world);
  await sleep(12_000);
  isOver = true;
  await asking;
  clearInterval(watch);
  return [
    { name: "RSS before", value: `${String(before)} MiB`, isWithin: undefined },
    {
      name: "RSS peak",
      value: `${String(peak)} MiB, limit ${String(before + GROWTH_MAX_MIB)}`,
      isWithin: peak <= before + GROWTH_MAX_MIB,
    },
    { name: "RSS after", value: `${String(residentMiB(child))} MiB`, isWithin: undefined },
    {
      name: "others",
      value: `${String(asked.ok)} of ${String(asked.all)} validations`,
      isWithin: asked.ok >= ALIVE_SHARE * asked.all,
    },
  ];
}

async function sendBatches(world: World): Promise<void> {
  const item = ValidateSessionRequest.create({ tenantId: "acme", token: world.token });
  const items = Array.from({ length: 256 }, () => item);
  const message = grpcMessage(
    BatchValidateSessionsRequest.encode(BatchValidateSessionsRequest.create({ items })).finish(),
  );
  const connections = Array.from({ length: BATCH_CONNECTIONS }, () => world.connect());
  for (let batch = 0; batch < BATCHES; batch += 1) {
    const connection = connections[batch % BATCH_CONNECTIONS];
    if (connection !== undefined) begin(connection, BATCH)?.end(message);
    await sleep(2);
  }
}

async function beginRequests(world: World): Promise<void> {
  const half = grpcMessage(Buffer.alloc(250_000)).subarray(0, 200_000);
  const connections = Array.from({ length: REQUEST_CONNECTIONS }, () => world.connect());
  for (let request = 0; request < REQUESTS; request += 1) {
    const connection = connections[request % REQUEST_CONNECTIONS];
    if (connection !== undefined) begin(connection, VALIDATE)?.write(half);
    if (request % 16 === 0) await sleep(5);
  }
}

function begin(connection: ClientHttp2Session, path: string) {
  if (connection.closed || connection.destroyed) return undefined;
  const stream = connection.request({
    ":method": "POST",
    ":path": path,
    "content-type": "application/grpc",
    te: "trailers",
  });
  stream.on("error", () => undefined);
  return stream;
}

function residentMiB({ pid }: Child): number {
  const status = readFileSync(`/proc/${String(pid)}/status`, "utf8");
  return Math.round(Number(/VmRSS:\s+(\d+)/.exec(status)?.[1] ?? 0) / 1024);
}

function certificateOf(ca: TestCa | undefined): Readonly<Record<string, string>> {
  if (ca === undefined) return {};
  const { certPath, keyPath } = ca.issue({ names: "IP:127.0.0.1" });
  return { COATCHECK_TLS_CERT: certPath, COATCHECK_TLS_KEY: keyPath };
}

async function sleep(ms: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, ms));
}
