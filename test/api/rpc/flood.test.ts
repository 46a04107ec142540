// Attacks that need only an HTTP/2 client (S-40, S-41).

import { connect, type ClientHttp2Session, constants, type IncomingHttpHeaders } from "node:http2";
import { gzipSync } from "node:zlib";

import type { Authority } from "#server/authority/create-authority.ts";
import {
  ListAuditEventsRequest,
  ValidateSessionRequest,
  ValidationOutcome,
  WatchRevocationsRequest,
} from "@coatcheck/proto";
import { status } from "@grpc/grpc-js";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { grpcMessage } from "../../kit/clients/http2-frames.ts";
import { type SessionApi, invoke } from "../../kit/clients/session-api.ts";
import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { heapBytes } from "../../kit/process/heap-bytes.ts";
import { wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const VALIDATE = "/coatcheck.v1.SessionService/ValidateSession";
const WATCH = "/coatcheck.v1.RevocationService/WatchRevocations";

let authority: Authority;
let api: SessionApi;
let connection: ClientHttp2Session;
let token: string;
let storeCalls: number;

beforeEach(async () => {
  storeCalls = 0;
  authority = await deployment.startAuthority({
    // The watcher of a cancelled stream ends at its next heartbeat, a fraction of the bound.
    ...PRODUCTION_TIMING.authority,
    createStore: wrappedStore({
      before: () => {
        storeCalls += 1;
      },
    }),
  });
  api = deployment.api(authority);
  ({ token } = await api.create());
  connection = connect(`http://${authority.address}`);
  connection.on("error", () => undefined);
});

afterEach(() => {
  connection.destroy();
});

function headersOf(path: string, extra: Readonly<Record<string, string>> = {}) {
  return {
    ":method": "POST",
    ":path": path,
    "content-type": "application/grpc",
    te: "trailers",
    ...extra,
  };
}

/** Sends one message and returns the gRPC status. */
async function call(path: string, body: Buffer, extra: Readonly<Record<string, string>> = {}) {
  return await new Promise<string>((resolve, reject) => {
    const stream = connection.request(headersOf(path, extra));
    let status = "";
    stream.on("response", (headers: IncomingHttpHeaders) => {
      status = String(headers["grpc-status"] ?? status);
    });
    stream.on("trailers", (trailers: IncomingHttpHeaders) => {
      status = String(trailers["grpc-status"] ?? status);
    });
    stream.on("error", reject).on("close", () => {
      resolve(status);
    });
    stream.resume();
    stream.end(body);
  });
}

async function expectAlive(): Promise<void> {
  expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
}

describe("a compressed request", () => {
  it("that expands to 64 MiB is refused at the limit, without allocating 64 MiB", async () => {
    const bomb = grpcMessage(gzipSync(Buffer.alloc(64 * 1024 * 1024)), true);
    const before = process.memoryUsage().arrayBuffers;

    const statuses = await Promise.all(
      Array.from({ length: 30 }, () => call(VALIDATE, bomb, { "grpc-encoding": "gzip" })),
    );

    expect(new Set(statuses)).toEqual(new Set(["8"]));
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(64 * 1024 * 1024);
    await expectAlive();
  });

  it.each(["gzip", "deflate", "identity", "br", "nosuch"])(
    "that is not valid %s fails without affecting other calls (CVE-2026-48069)",
    async (encoding) => {
      const garbage = grpcMessage(Buffer.from("no such thing"), true);

      expect(await call(VALIDATE, garbage, { "grpc-encoding": encoding })).toMatch(/^[1-9]/);
      await expectAlive();
    },
  );

  it("is served normally if it is valid", async () => {
    const request = ValidateSessionRequest.create({ tenantId: "acme", token });
    const compressed = gzipSync(ValidateSessionRequest.encode(request).finish());

    expect(await call(VALIDATE, grpcMessage(compressed, true), { "grpc-encoding": "gzip" })).toBe(
      "0",
    );
  });
});

describe("a flood of calls that are reset at once (CVE-2023-44487)", () => {
  it("gets its connection closed, leaves nothing in flight, and affects no other client", async () => {
    const request = ValidateSessionRequest.create({ tenantId: "acme", token });
    const body = grpcMessage(ValidateSessionRequest.encode(request).finish());
    const before = storeCalls;
    let sent = 0;
    while (!connection.destroyed && sent < 10_000) {
      const stream = connection.request(headersOf(VALIDATE));
      stream.on("error", () => undefined);
      stream.end(body);
      stream.close(constants.NGHTTP2_CANCEL);
      sent += 1;
      if (sent % 100 === 0) await new Promise((resolve) => setImmediate(resolve));
    }

    // nghttp2 allows a burst of 1,000 resets, and then 33 per second.
    expect(connection.destroyed).toBe(true);
    expect(storeCalls - before).toBeLessThan(2_000);
    await expectAlive();
    // It waits for every call in flight.
    await authority.drain();
  });
});

describe("a flood of streams that are opened and cancelled", () => {
  it("leaks neither watchers nor memory (S-40)", async () => {
    const body = grpcMessage(
      WatchRevocationsRequest.encode(WatchRevocationsRequest.create({ clientName: "x" })).finish(),
    );
    async function open(floodConnection: ClientHttp2Session): Promise<void> {
      const stream = floodConnection.request(headersOf(WATCH));
      stream.on("error", () => undefined);
      stream.end(body);
      await new Promise((resolve) => stream.once("data", resolve));
      stream.close(constants.NGHTTP2_CANCEL);
    }
    /** 300 streams: nghttp2 ends a connection with many more resets than that. */
    async function flood(): Promise<void> {
      const floodConnection = connect(`http://${authority.address}`);
      for (let batch = 0; batch < 3; batch += 1) {
        await Promise.all(Array.from({ length: 100 }, () => open(floodConnection)));
      }
      await eventually(() => authority.stats().watchers === 0);
      floodConnection.close();
    }
    await flood();
    const before = await heapBytes();

    for (let round = 0; round < 8; round += 1) await flood();

    // Each of the 2,400 streams would retain at least 2 kB if it leaked.
    expect((await heapBytes()) - before).toBeLessThan(2_400_000);
    await expectAlive();
  });
});

describe("an unauthenticated peer without mutual TLS", () => {
  const key = newServiceKey();
  let keyedAuthority: Authority;
  let keylessConnection: ClientHttp2Session;

  beforeEach(async () => {
    const edge = { name: "edge", roles: ["validator", "auditor"], tenants: "*" as const, key };
    keyedAuthority = await deployment.startAuthority({
      configuration: callersSection([edge]),
      // This timeout also resets an unfinished request, so it must outlast the test of that reset.
      limits: { transferWaitMaxMs: 60_000 },
    });
    keylessConnection = connect(`http://${keyedAuthority.address}`);
    keylessConnection.on("error", () => undefined);
  });

  afterEach(() => {
    keylessConnection.destroy();
  });

  /** Starts a call without sending a message, and returns its status. */
  async function begin(path: string, authorization: string): Promise<string> {
    const stream = keylessConnection.request(headersOf(path, { authorization }));
    return await new Promise<string>((resolve) => {
      stream.on("response", (headers) => {
        resolve(String(headers["grpc-status"]));
        stream.destroy();
      });
      stream.on("error", () => undefined);
    });
  }

  it.each([VALIDATE, WATCH])(
    "is refused before it has sent its request: %s (S-26)",
    async (path) => {
      expect(await begin(path, "Bearer guessed")).toBe("16");
      expect(await begin(path, "")).toBe("16");
    },
  );

  it("is in the audit trail, without a name", async () => {
    await begin(VALIDATE, "Bearer guessed");
    const admin = deployment.api(keyedAuthority, { serviceKey: key });
    const list = admin.admin.listAuditEvents.bind(admin.admin);

    const events = await eventually(async () => {
      const page = await invoke(list, ListAuditEventsRequest.create());
      return page.events.length > 0 && page.events;
    });

    expect(events).toMatchObject([
      {
        method: VALIDATE.slice(1),
        caller: "",
        reasonAdmin: "CALLER_UNKNOWN",
        statusCode: status.UNAUTHENTICATED,
      },
    ]);
  });

  it("cannot hold a stream open by never ending it", { timeout: 30_000 }, async () => {
    const stream = keylessConnection.request(headersOf(VALIDATE));
    stream.on("error", () => undefined);

    const code = await new Promise((resolve) => {
      stream.on("close", () => {
        resolve(stream.rstCode);
      });
    });

    expect(code).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
  });

  it("can check health, and a caller with a key is still served", async () => {
    const stream = keylessConnection.request(headersOf("/grpc.health.v1.Health/Check"));
    const headers = await new Promise<IncomingHttpHeaders>((resolve) => {
      stream.on("response", resolve);
      stream.end(grpcMessage(new Uint8Array()));
    });
    const caller = deployment.api(keyedAuthority, { serviceKey: key });

    expect(headers["grpc-status"]).toBeUndefined();
    expect((await caller.validate(token)).outcome).toBe(ValidationOutcome.NOT_FOUND);
    stream.destroy();
  });
});
