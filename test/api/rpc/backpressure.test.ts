// P-121, as a plain HTTP/2 client sees it.

import { once } from "node:events";
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from "node:http2";

import type { Authority, AuthorityOptions } from "#server/authority/create-authority.ts";
import {
  RevocationServiceService,
  RevokeSubjectSessionsRequest,
  SessionServiceService,
  StreamValidationsResponse,
  ValidateSessionRequest,
} from "@coatcheck/proto";
import { status } from "@grpc/grpc-js";
import { afterEach, describe, expect, it } from "vitest";

import { grpcMessage } from "../../kit/clients/http2-frames.ts";
import { openCall } from "../../kit/clients/http2-streams.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const { validateSession, revokeSubjectSessions, streamValidations } = SessionServiceService;

let authority: Authority;
let connections: ClientHttp2Session[];
let validation: Buffer;
/** Releases each validation that is waiting for the store. */
let held: (() => void)[];
let isHolding: boolean;

async function start(limits: NonNullable<AuthorityOptions["limits"]>): Promise<void> {
  connections = [];
  held = [];
  isHolding = false;
  authority = await deployment.startAuthority({
    limits,
    createStore: wrappedStore({
      before: async (method) => {
        if (method === "validate" && isHolding) await new Promise<void>((go) => held.push(go));
      },
    }),
  });
  const api = deployment.api(authority);
  const { token } = await api.create();
  api.close();
  const request = ValidateSessionRequest.create({ tenantId: "acme", token });
  validation = validateSession.requestSerialize(request);
}

afterEach(() => {
  for (const connection of connections) connection.destroy();
});

async function open(): Promise<ClientHttp2Session> {
  const connection = connect(`http://${authority.address}`);
  connections.push(connection);
  await once(connection, "remoteSettings");
  return connection;
}

/** Sends a unary request, and returns its gRPC status or NaN if the stream was reset. */
async function statusOf(stream: ReturnType<typeof openCall>, message: Buffer): Promise<number> {
  let code = NaN;
  for (const event of ["response", "trailers"]) {
    stream.on(event, (headers: IncomingHttpHeaders) => (code = Number(headers["grpc-status"])));
  }
  stream.resume().end(grpcMessage(message));
  await new Promise((resolve) => stream.once("close", resolve));
  return code;
}

function validate(connection: ClientHttp2Session, count: number, headers: object = {}) {
  return Array.from({ length: count }, () =>
    statusOf(openCall(connection, validateSession.path, headers), validation),
  );
}

function limitOf(connection: ClientHttp2Session): number | undefined {
  return connection.remoteSettings.maxConcurrentStreams;
}

describe("clients that send more than the budget", () => {
  it("hold the surplus back, lose no call, and get their limit back afterwards", async () => {
    // The budget is 45, and validations are shed from 85 calls.
    await start({ callsInFlightMax: 100, streamsPerConnectionMax: 32 });
    const [first, second, revoker] = [await open(), await open(), await open()];
    isHolding = true;
    const calls = [...validate(first, 200), ...validate(second, 200)];

    await eventually(
      () => {
        held.shift()?.();
        return [first, second].every((each) => (limitOf(each) ?? 32) < 32) && held.length <= 45;
      },
      { intervalMs: 10 },
    );
    const revocation = revokeSubjectSessions.requestSerialize(
      RevokeSubjectSessionsRequest.create({ tenantId: "acme", subject: "nobody", reason: 1 }),
    );
    expect(await statusOf(openCall(revoker, revokeSubjectSessions.path), revocation)).toBe(0);
    expect(limitOf(revoker)).toBe(32);

    isHolding = false;
    for (const release of held) release();
    expect(new Set(await Promise.all(calls))).toEqual(new Set([status.OK]));
    await eventually(() => limitOf(first) === 32 && limitOf(second) === 32);
  });

  it("lose no call on many connections, which the instance reads in batches", async () => {
    await start({ callsInFlightMax: 1000, streamsPerConnectionMax: 8, queueDelayTargetMs: 10 });
    while (connections.length < 100) await open();
    const codes = await Promise.all(connections.flatMap((each) => validate(each, 30)));

    expect(new Set(codes)).toEqual(new Set([status.OK]));
  });

  it("get OVERLOADED for a call that spends half of its deadline in the queue", async () => {
    await start({});
    const codes = await Promise.all(validate(await open(), 200, { "grpc-timeout": "1n" }));

    expect(new Set(codes)).toEqual(new Set([status.DEADLINE_EXCEEDED, status.RESOURCE_EXHAUSTED]));
  });
});

describe("a connection with streaming calls", () => {
  it("has a free slot even if they exceed streams_per_connection_max", async () => {
    await start({ streamsPerConnectionMax: 4 });
    const connection = await open();
    const watches = Array.from({ length: 6 }, () =>
      openCall(connection, RevocationServiceService.watchRevocations.path).end(
        grpcMessage(Buffer.alloc(0)),
      ),
    );
    await Promise.all(watches.map((watch) => once(watch, "response")));

    expect(await Promise.all(validate(connection, 1))).toEqual([status.OK]);
    expect(limitOf(connection)).toBe(7);
  });

  it("gets its share of the budget as the credit of a validation stream", async () => {
    await start({ callsInFlightMax: 100 });
    const stream = openCall(await open(), streamValidations.path);
    const [greeting] = (await once(stream, "data")) as [Buffer];

    expect(StreamValidationsResponse.decode(greeting.subarray(5)).credit).toBe(45);
  });
});
