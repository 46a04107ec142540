// Floods of HTTP/2 frames that are cheap to send and do no useful work (S-41, B-09).

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, constants } from "node:http2";
import { connect as connectTcp, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";

import type { Authority } from "#server/authority/create-authority.ts";
import { ValidateSessionRequest, ValidationOutcome } from "@coatcheck/proto";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import {
  callHeaders,
  FLAGS,
  frame,
  grpcMessage,
  headerBlock,
  PREFACE,
  settings,
  WINDOW_MAX,
  windowUpdate,
} from "../../kit/clients/http2-frames.ts";
import type { SessionApi } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

const VALIDATE = "/coatcheck.v1.SessionService/ValidateSession";

let authority: Authority;
let api: SessionApi;
let token: string;
let socket: Socket;
let isEnded: boolean;

beforeEach(async () => {
  authority = await deployment.startAuthority();
  api = deployment.api(authority);
  ({ token } = await api.create());
  isEnded = false;
  socket = connectTcp({ port: authority.port, host: "127.0.0.1" });
  for (const end of ["error", "close", "end"]) {
    socket.on(end, () => {
      isEnded = true;
    });
  }
  socket.resume();
  socket.write(Buffer.concat([PREFACE, settings([])]));
});

afterEach(() => {
  socket.destroy();
});

/** Sends frames until the connection has ended, and returns the number that were sent. */
async function sendUntilEnd(frameBytes: Buffer, max: number): Promise<number> {
  const many = Buffer.concat(Array.from({ length: 100 }, () => frameBytes));
  let sent = 0;
  while (!isEnded && sent < max) {
    socket.write(many);
    sent += 100;
    await new Promise((resolve) => setImmediate(resolve));
  }
  return sent;
}

async function expectAlive(): Promise<void> {
  expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
}

describe("a flood of frames", () => {
  const { END_HEADERS } = FLAGS;

  it("of CONTINUATION ends its connection before the headers are 64 kB (CVE-2024-27983)", async () => {
    socket.write(frame("HEADERS", { stream: 1, payload: callHeaders(VALIDATE) }));
    const payload = headerBlock({ "x-large": "x".repeat(4000) });

    await sendUntilEnd(frame("CONTINUATION", { stream: 1, payload }), 10_000);

    await eventually(() => isEnded);
    await expectAlive();
  });

  it("of empty CONTINUATION ends its connection, too", async () => {
    socket.write(frame("HEADERS", { stream: 1, payload: callHeaders(VALIDATE) }));

    await sendUntilEnd(frame("CONTINUATION", { stream: 1 }), 10_000);

    await eventually(() => isEnded);
    await expectAlive();
  });

  it("of an overflowing WINDOW_UPDATE ends its connection (CVE-2026-21714)", async () => {
    socket.write(Buffer.concat([windowUpdate(0, WINDOW_MAX), windowUpdate(0, WINDOW_MAX)]));

    await eventually(() => isEnded);
    await expectAlive();
  });

  it.each([
    ["PING", frame("PING", { payload: Buffer.alloc(8) })],
    ["SETTINGS", settings([])],
  ])(
    "of %s whose acknowledgements are never read ends its connection",
    async (_type, frameBytes) => {
      // From here on, received bytes stay unread in the kernel's buffer.
      socket.pause();
      // A burst exceeds the server's limit on pending acknowledgements.
      const burst = Buffer.concat(Array.from({ length: 100 }, () => frameBytes));
      await sendUntilEnd(burst, 100_000);

      expect(isEnded).toBe(true);
      await expectAlive();
    },
  );

  it("of malformed calls ends its connection", async () => {
    const payload = headerBlock({ ":method": "POST" });
    const calls = Array.from({ length: 1100 }, (_, index) =>
      frame("HEADERS", { stream: 2 * index + 1, flags: END_HEADERS, payload }),
    );

    socket.write(Buffer.concat(calls));

    await eventually(() => isEnded);
    await expectAlive();
  });

  it("of cancelled calls closes its connection after the open calls (CVE-2023-44487)", async () => {
    const connection = connect(`http://${authority.address}`).on("error", () => undefined);
    const codes: number[] = [];
    connection.on("goaway", (code: number) => codes.push(code));
    await once(connection, "remoteSettings");
    const headers = { ":method": "POST", ":path": VALIDATE, "content-type": "application/grpc" };
    const open = connection.request(headers).on("error", () => undefined);

    for (let round = 0; round < 100 && !connection.closed && !connection.destroyed; round += 1) {
      const calls = Array.from({ length: 100 }, () =>
        connection.request(headers).on("error", () => undefined),
      );
      await new Promise((resolve) => connection.ping(resolve));
      for (const call of calls) call.close(constants.NGHTTP2_CANCEL);
    }

    expect(codes[0]).toBe(constants.NGHTTP2_NO_ERROR);
    const request = ValidateSessionRequest.create({ tenantId: "acme", token });
    open.resume().end(grpcMessage(ValidateSessionRequest.encode(request).finish()));
    expect(await once(open, "trailers")).toContainEqual(
      expect.objectContaining({ "grpc-status": "0" }),
    );
    await eventually(() => connection.destroyed);
  });

  it.each(["without", "with"])(
    "of open calls is refused above the limit on streams %s TLS",
    async (mode) => {
      const ca = deployment.certificateAuthority();
      const tls =
        mode === "with"
          ? { ...ca.issue({ names: "IP:127.0.0.1" }), clientCaPath: undefined }
          : undefined;
      const { port } = await deployment.startAuthority({
        tls,
        limits: { streamsPerConnectionMax: 8 },
      });
      const target = { port, host: "127.0.0.1" };
      const rawSocket =
        tls === undefined
          ? connectTcp(target)
          : connectTls({ ...target, ca: readFileSync(ca.path), ALPNProtocols: ["h2"] });
      deployment.defer(() => rawSocket.destroy());
      const received: Buffer[] = [];
      rawSocket.on("data", (bytes: Buffer) => received.push(bytes)).on("error", () => undefined);
      const streams = [1, 3, 5, 7, 9, 11, 13, 15, 17];
      function isRefused(stream: number): boolean {
        const payload = Buffer.of(0, 0, 0, constants.NGHTTP2_REFUSED_STREAM);
        return Buffer.concat(received).includes(frame("RST_STREAM", { stream, payload }));
      }

      rawSocket.write(Buffer.concat([PREFACE, settings([])]));
      for (const stream of streams) {
        rawSocket.write(
          frame("HEADERS", { stream, flags: END_HEADERS, payload: callHeaders(VALIDATE) }),
        );
      }

      await eventually(() => isRefused(17));
      expect(streams.filter(isRefused)).toEqual([17]);
    },
  );

  it("of empty DATA in an unfinished request ends at the transfer timeout", async () => {
    const strictAuthority = await deployment.startAuthority({
      limits: { transferWaitMaxMs: 1000 },
    });
    const rawSocket = connectTcp({ port: strictAuthority.port, host: "127.0.0.1" });
    const received: Buffer[] = [];
    rawSocket.on("data", (bytes: Buffer) => received.push(bytes)).on("error", () => undefined);
    rawSocket.write(Buffer.concat([PREFACE, settings([])]));
    rawSocket.write(
      frame("HEADERS", { stream: 1, flags: END_HEADERS, payload: callHeaders(VALIDATE) }),
    );
    const empty = frame("DATA", { stream: 1 });
    // RST_STREAM of stream 1 with ENHANCE_YOUR_CALM.
    const reset = frame("RST_STREAM", { stream: 1, payload: Buffer.from([0, 0, 0, 11]) });

    await eventually(() => {
      rawSocket.write(empty);
      return Buffer.concat(received).includes(reset);
    });
    rawSocket.destroy();
  });
});
