// Bounds the cost of a caller that reads no replies or never ends its requests, R8, S-40.

import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect as connectHttp2,
  constants,
} from "node:http2";
import { connect as connectTcp, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";

import type { Authority, AuthorityOptions } from "#server/authority/create-authority.ts";
import type { LimitOverrides } from "#server/configuration/limits.ts";
import {
  BatchValidateSessionsRequest,
  ValidateSessionRequest,
  ValidationOutcome,
  WatchRevocationsRequest,
} from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import {
  callHeaders,
  FLAGS,
  frame,
  grpcMessage,
  PREFACE,
  settings,
  WINDOW_MAX,
  windowUpdate,
} from "../../kit/clients/http2-frames.ts";
import { openCall } from "../../kit/clients/http2-streams.ts";
import type { SessionApi } from "../../kit/clients/session-api.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { storeUnderTest, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { parseSeries, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";

const MIB = 1024 * 1024;
const VALIDATE = "/coatcheck.v1.SessionService/ValidateSession";
const BATCH = "/coatcheck.v1.SessionService/BatchValidateSessions";
const WATCH = "/coatcheck.v1.RevocationService/WatchRevocations";
const ENHANCE_YOUR_CALM = constants.NGHTTP2_ENHANCE_YOUR_CALM;

// No test waits for this.

const ca = suiteDeployment().certificateAuthority();

describe.each(["plaintext", "TLS"] as const)("over %s", (transport) => {
  let authority: Authority;
  let api: SessionApi;
  let token: string;

  async function start(
    limits: LimitOverrides,
    createStore: AuthorityOptions["createStore"] = storeUnderTest.create,
  ): Promise<void> {
    const { certPath, keyPath } = ca.issue({ names: "IP:127.0.0.1" });
    authority = await deployment.startAuthority({
      createStore,
      limits,
      metricsListen: { host: "127.0.0.1", port: 0 },
      ...(transport === "TLS" && { tls: { certPath, keyPath } }),
    });
    const security = transport === "TLS" ? credentials.createSsl(ca.cert) : undefined;
    api = deployment.api(authority, { security });
    const attributes = new Map([["large", "x".repeat(8000)]]);
    ({ token } = await api.create({ attributes }));
  }

  /** Opens a separate, plain HTTP/2 connection. */
  function connect(initialWindowSize = 65_535): ClientHttp2Session {
    const url = `${transport === "TLS" ? "https" : "http"}://${authority.address}`;
    const connection = connectHttp2(url, { ca: ca.cert, settings: { initialWindowSize } });
    connection.on("error", () => undefined);
    deployment.defer(() => {
      connection.destroy();
    });
    return connection;
  }

  /** A socket that is written to and never read. */
  function connectUnread(): Socket {
    const { port } = authority;
    const socket =
      transport === "TLS"
        ? connectTls({ port, host: "127.0.0.1", ca: ca.cert, ALPNProtocols: ["h2"] })
        : connectTcp({ port, host: "127.0.0.1" });
    socket.on("error", () => undefined);
    deployment.defer(() => {
      socket.destroy();
    });
    return socket;
  }

  /** Builds a full batch, whose response has 2 MB of sessions. */
  function batch(): Buffer {
    const item = ValidateSessionRequest.create({ tenantId: "acme", token });
    const items = Array.from({ length: 256 }, () => item);
    return grpcMessage(
      BatchValidateSessionsRequest.encode(BatchValidateSessionsRequest.create({ items })).finish(),
    );
  }

  async function metric(name: string, limit?: string): Promise<number> {
    const { text } = await scrape(authority.metricsAddress ?? "");
    const match = parseSeries(text).find(
      (series) => series.name === name && series.labels["limit"] === limit,
    );
    return match?.value ?? NaN;
  }

  async function refusals(limit: string): Promise<number> {
    return await metric("coatcheck_limit_refusals_total", limit);
  }

  async function expectAlive(): Promise<void> {
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
  }

  describe("unread replies", () => {
    it("are reset, oldest first, when they exceed the caller's byte limit", async () => {
      await start({ transferWaitMaxMs: 60_000, heldBytesPerCallerMax: 10 * MIB });
      const streams = Array.from({ length: 12 }, () => openCall(connect(), BATCH));
      for (const stream of streams) stream.end(batch());

      // Each reply is slightly over 2 MiB, so fewer than five fit.
      await eventually(() => streams.filter(({ closed }) => closed).length >= 7);
      await expectAlive();

      const reset = streams.filter(({ closed }) => closed);
      expect(reset.length).toBeLessThan(12);
      expect(new Set(reset.map(({ rstCode }) => rstCode))).toEqual(new Set([ENHANCE_YOUR_CALM]));
      expect(await refusals("held_bytes_per_caller_max")).toBeGreaterThanOrEqual(7);
      expect(await metric("coatcheck_held_bytes")).toBeLessThanOrEqual(10 * MIB);
    });

    it("are reset at the transfer timeout, while a client that reads is still served", async () => {
      await start({ transferWaitMaxMs: 1000 });
      const connection = connect();
      const streams = Array.from({ length: 4 }, () => openCall(connection, BATCH));
      for (const stream of streams) stream.end(batch());
      const codes = Promise.all(streams.map(codeOf));
      await expectAlive();

      expect(await codes).toEqual([
        ENHANCE_YOUR_CALM,
        ENHANCE_YOUR_CALM,
        ENHANCE_YOUR_CALM,
        ENHANCE_YOUR_CALM,
      ]);
      expect(await refusals("transfer_wait_max")).toBe(4);
      expect(connection.closed).toBe(false);
      await expectAlive();
    });

    it("are not reset on a watch, which has its own timeout", async () => {
      await start({ transferWaitMaxMs: 1000 });
      // Less than the first message of a watch.
      const connection = connect(16);
      const watch = openCall(connection, WATCH);
      watch.end(
        grpcMessage(WatchRevocationsRequest.encode(WatchRevocationsRequest.create()).finish()),
      );
      await new Promise((resolve) => watch.once("response", resolve));

      const later = openCall(connection, BATCH);
      later.end(batch());

      expect(await codeOf(later)).toBe(ENHANCE_YOUR_CALM);
      expect(watch.closed).toBe(false);
      expect(await refusals("transfer_wait_max")).toBe(1);
    });

    it("get their connection closed if the client does not read the socket either", async () => {
      await start({ transferWaitMaxMs: 1000 });
      const socket = connectUnread();
      socket.write(Buffer.concat([PREFACE, settings([[4, WINDOW_MAX]]), windowUpdate(0, 2 ** 30)]));
      for (let call = 0; call < 8; call += 1) {
        const stream = 2 * call + 1;
        const { END_HEADERS, END_STREAM } = FLAGS;
        socket.write(frame("HEADERS", { stream, flags: END_HEADERS, payload: callHeaders(BATCH) }));
        const message = batch();
        for (let from = 0; from < message.length; from += 16_384) {
          const payload = message.subarray(from, from + 16_384);
          const isLast = from + payload.length === message.length;
          socket.write(frame("DATA", { stream, flags: isLast ? END_STREAM : 0, payload }));
        }
        // The flow-control window is 64 kB, so the server must receive this request before the next
        // is sent.
        await expectAlive();
      }

      // The only other connection belongs to `api`.
      await eventually(async () => (await metric("coatcheck_connections")) === 1);
      expect(await refusals("transfer_wait_max")).toBeGreaterThan(0);
      expect(await metric("coatcheck_held_bytes")).toBe(0);
      await expectAlive();
    });
  });

  describe("requests in progress", () => {
    /** Pads a validation to 200 kB with an unknown field, which the server must still read. */
    function padded(): Buffer {
      const known = ValidateSessionRequest.encode(
        ValidateSessionRequest.create({ tenantId: "acme", token }),
      ).finish();
      // Field 1000 with its length, 200,000, as protobuf writes both.
      const padding = Buffer.from([0xc2, 0x3e, 0xc0, 0x9a, 0x0c]);
      return grpcMessage(Buffer.concat([known, padding, Buffer.alloc(200_000)]));
    }

    it("count towards the caller's byte limit, even after a cancellation", async () => {
      const { promise: released, resolve: release }: PromiseWithResolvers<void> =
        Promise.withResolvers();
      let storeCalls = 0;
      await start(
        { transferWaitMaxMs: 60_000, heldBytesPerCallerMax: 10 * MIB },
        wrappedStore({
          before: async (method) => {
            if (method !== "validate") return;
            storeCalls += 1;
            await released;
          },
        }),
      );
      const connections = Array.from({ length: 10 }, () => connect());
      const streams = connections.flatMap((connection) =>
        Array.from({ length: 10 }, () => openCall(connection, VALIDATE)),
      );
      for (const stream of streams) stream.end(padded());

      function reset(): number {
        return streams.filter(({ closed }) => closed).length;
      }
      // 52 requests of 200 kB fill 10 MiB.
      await eventually(() => storeCalls + reset() === 100);
      expect(storeCalls).toBeGreaterThan(40);
      expect(storeCalls).toBeLessThanOrEqual(52);
      for (const stream of streams) stream.close(constants.NGHTTP2_CANCEL);
      // A response on the same connection proves that the earlier frames have arrived.
      await Promise.all(
        connections.map((connection) => new Promise((resolve) => connection.ping(resolve))),
      );
      expect(await metric("coatcheck_held_bytes")).toBeGreaterThan(40 * 200_000);

      release();
      await eventually(async () => (await metric("coatcheck_held_bytes")) === 0);
      await expectAlive();
    });
  });

  describe("requests that never end", () => {
    it("are reset when they exceed the caller's byte limit", async () => {
      await start({ transferWaitMaxMs: 60_000, heldBytesPerCallerMax: 10 * MIB });
      const partial = grpcMessage(Buffer.alloc(250_000)).subarray(0, 200_000);
      const streams: ClientHttp2Stream[] = [];
      for (let connections = 0; connections < 2; connections += 1) {
        const connection = connect();
        for (let call = 0; call < 50; call += 1) {
          const stream = openCall(connection, VALIDATE);
          stream.write(partial);
          streams.push(stream);
        }
      }

      // 100 requests of 216 kB take 21 MB, and 48 fit.
      function reset(): number {
        return streams.filter(({ closed }) => closed).length;
      }
      await eventually(() => reset() >= 50);
      await expectAlive();
      expect(reset()).toBeLessThan(100);
      expect(await metric("coatcheck_held_bytes")).toBeLessThanOrEqual(10 * MIB);
      expect(await refusals("held_bytes_per_caller_max")).toBeGreaterThanOrEqual(50);
    });

    it("are reset at the transfer timeout, whether or not any bytes have arrived", async () => {
      await start({ transferWaitMaxMs: 1000 });
      const connection = connect();
      const [headOnly, partial] = [openCall(connection, VALIDATE), openCall(connection, VALIDATE)];
      partial.write(batch().subarray(0, 1000));

      expect(await Promise.all([codeOf(headOnly), codeOf(partial)])).toEqual([
        ENHANCE_YOUR_CALM,
        ENHANCE_YOUR_CALM,
      ]);
      expect(connection.closed).toBe(false);
      await expectAlive();
    });
  });
});

async function codeOf(stream: ClientHttp2Stream): Promise<number | undefined> {
  if (!stream.closed) await new Promise((resolve) => stream.once("close", resolve));
  return stream.rstCode;
}
