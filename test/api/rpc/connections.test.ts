// Tests the limits on open connections and on the size of request metadata (S-40).

import { connect as connectHttp2, type IncomingHttpHeaders } from "node:http2";
import { connect as connectTcp } from "node:net";

import type { Authority } from "#server/authority/create-authority.ts";
import { HandshakeQueue } from "#server/overload/queues/handshake-queue.ts";
import { HELLO_BYTES_MAX } from "#server/overload/queues/pace-handshakes.ts";
import { Status, ErrorInfo, ValidationOutcome } from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";

import { openCall } from "../../kit/clients/http2-streams.ts";
import { failure } from "../../kit/clients/session-api.ts";
import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { parseSeries, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";

const key = newServiceKey();

interface IdlePeer {
  readonly isClosed: () => boolean;
}

/** Opens a TCP connection that never sends any data. */
async function connectIdlePeer({ port }: Authority): Promise<IdlePeer> {
  const socket = connectTcp({ port, host: "127.0.0.1" });
  let isClosed = false;
  socket
    .on("error", () => undefined)
    .on("close", () => {
      isClosed = true;
    });
  socket.resume();
  deployment.defer(() => {
    socket.destroy();
  });
  await new Promise((resolve) => socket.once("connect", resolve));
  return { isClosed: () => isClosed };
}

it("passes TLS handshakes and the event loop's delay to the handshake queue", async () => {
  const spies = (["add", "sample"] as const).map((name) =>
    vi.spyOn(HandshakeQueue.prototype, name),
  );
  onTestFinished(() => void vi.restoreAllMocks());
  const ca = deployment.certificateAuthority();
  const authority = await deployment.startAuthority({ tls: ca.issue({ names: "IP:127.0.0.1" }) });
  await deployment.api(authority, { security: credentials.createSsl(ca.cert) }).create();
  await eventually(() => spies.every(({ mock }) => mock.calls.length > 0));
  expect(spies[0]).toHaveBeenCalledOnce();
});

it("counts the connections that it closes before their handshake", async () => {
  const tls = deployment.certificateAuthority().issue({ names: "IP:127.0.0.1" });
  const metricsListen = { host: "127.0.0.1", port: 0 };
  const { port, metricsAddress = "" } = await deployment.startAuthority({ tls, metricsListen });
  const socket = connectTcp({ port, host: "127.0.0.1" }).on("error", () => undefined);
  socket.resume().write("x".repeat(HELLO_BYTES_MAX + 1));
  await eventually(() => socket.destroyed);

  const closed = parseSeries((await scrape(metricsAddress)).text)
    .filter(({ name }) => name === "coatcheck_handshakes_closed_total")
    .map(({ labels, value }) => [labels["cause"], value]);

  expect(Object.fromEntries(closed)).toEqual({ expired: 0, flood: 0, silent: 0, oversized: 1 });
});

describe.each(["plaintext", "TLS"])(
  "an authority instance filled to connections_max by unauthenticated peers, over %s",
  (transport) => {
    it("accepts a new caller by closing the oldest unauthenticated connection", async () => {
      const ca = deployment.certificateAuthority();
      const tls = transport === "TLS" ? ca.issue({ names: "IP:127.0.0.1" }) : undefined;
      const authority = await deployment.startAuthority({
        limits: { connectionsMax: 8 },
        ...(tls && { tls }),
      });
      const security = tls && { security: credentials.createSsl(ca.cert) };
      const first = deployment.api(authority, security);
      const { token } = await first.create();
      const idlePeers: IdlePeer[] = [];
      for (let count = 0; count < 7; count += 1) idlePeers.push(await connectIdlePeer(authority));

      const second = deployment.api(authority, security);
      expect((await second.validate(token)).outcome).toBe(ValidationOutcome.VALID);

      await eventually(() => idlePeers[0]?.isClosed());
      expect(idlePeers.slice(1).map(({ isClosed }) => isClosed())).not.toContain(true);
      expect((await first.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    });

    it("closes only unauthenticated connections, however many arrive, and keeps a caller's connection open", async () => {
      const authority = await deployment.startAuthority({ limits: { connectionsMax: 4 } });
      const api = deployment.api(authority);
      const { token } = await api.create();
      const idlePeers: IdlePeer[] = [];
      for (let count = 0; count < 20; count += 1) idlePeers.push(await connectIdlePeer(authority));

      await eventually(() => idlePeers.filter(({ isClosed }) => isClosed()).length === 17);
      expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    });
  },
);

describe("a connection whose call fails authentication", () => {
  it("does not keep known callers out when connections_max is reached", async () => {
    const edge = { name: "edge", roles: ["issuer", "validator"], tenants: "*" as const, key };
    const authority = await deployment.startAuthority({
      configuration: callersSection([edge]),
      limits: { connectionsMax: 2 },
    });
    const unknown = deployment.api(authority, { serviceKey: newServiceKey() });
    expect(await failure(unknown.create())).toMatchObject({ reason: "CALLER_UNKNOWN" });
    const known = deployment.api(authority, { serviceKey: key });
    const { token } = await known.create();

    const another = deployment.api(authority, { serviceKey: key });
    expect((await another.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    expect((await known.validate(token)).outcome).toBe(ValidationOutcome.VALID);
  });
});

describe("the connections of one caller", () => {
  const other = newServiceKey();
  let authority: Authority;

  beforeEach(async () => {
    const all = { roles: ["issuer", "validator"], tenants: "*" as const };
    const configuration = callersSection([
      { ...all, name: "edge", key },
      { ...all, name: "shop", key: other },
    ]);
    authority = await deployment.startAuthority({
      configuration,
      limits: { connectionsPerCallerMax: 2 },
    });
  });

  it("are rejected above connections_per_caller_max, without affecting other callers", async () => {
    const [first, second] = [
      deployment.api(authority, { serviceKey: key }),
      deployment.api(authority, { serviceKey: key }),
    ];
    const { token } = await first.create();
    await second.validate(token);
    const third = deployment.api(authority, { serviceKey: key });

    expect(await failure(third.validate(token))).toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      reason: "RATE_LIMITED",
      metadata: { limit: "connections_per_caller_max", bound: "2" },
    });
    const shop = deployment.api(authority, { serviceKey: other });
    expect((await shop.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    expect((await second.validate(token)).outcome).toBe(ValidationOutcome.VALID);

    // Closing one of the caller's connections makes room for the rejected client.
    first.close();
    await eventually(async () => (await third.validate(token)).outcome === ValidationOutcome.VALID);
  });

  it("get RESOURCE_EXHAUSTED and are then closed if they exceed the per-caller limit", async () => {
    for (let count = 0; count < 2; count += 1) {
      await deployment.api(authority, { serviceKey: key }).create();
    }
    const connection = connectHttp2(`http://${authority.address}`);
    connection.on("error", () => undefined);
    const { stream, response } = call(connection, "/coatcheck.v1.SessionService/ListSessions", {
      authorization: `Bearer ${key}`,
    });

    expect((await response)["grpc-status"]).toBe("8");
    stream.destroy();
    await new Promise((resolve) => connection.once("close", resolve));
  });
});

describe("request metadata larger than 8 KiB", () => {
  let authority: Authority;

  beforeEach(async () => {
    authority = await deployment.startAuthority({ reflection: true });
  });

  it.each([
    "/coatcheck.v1.SessionService/ValidateSession",
    "/coatcheck.v1.RevocationService/WatchRevocations",
    "/coatcheck.v1.AdminService/GetStats",
    "/grpc.health.v1.Health/Check",
    "/grpc.health.v1.Health/Watch",
    "/grpc.health.v1.Health/List",
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/no.such.Service/Method",
  ])("is rejected with its size and the limit before any message arrives: %s", async (path) => {
    const connection = connectHttp2(`http://${authority.address}`);
    deployment.defer(() => {
      connection.destroy();
    });
    const { stream, response } = call(connection, path, { "x-large": "<".repeat(9000) });
    const headers = await response;

    expect(headers["grpc-status"]).toBe("8");
    expect(decodeURI(String(headers["grpc-message"]))).toMatch(
      /^The request metadata has 9\d{3} bytes, but metadata_bytes_max allows 8192; send less/,
    );
    const details = Buffer.from(String(headers["grpc-status-details-bin"]), "base64");
    const [info] = Status.decode(details).details;
    expect(ErrorInfo.decode(info?.value ?? Buffer.alloc(0)).reason).toBe("OVERLOADED");
    if (!stream.closed) await new Promise((resolve) => stream.once("close", resolve));
  });

  it("has a hard limit of 16 KiB, which the server announces in its HTTP/2 settings", async () => {
    const connection = connectHttp2(`http://${authority.address}`);
    deployment.defer(() => {
      connection.destroy();
    });
    const settings = await new Promise((resolve) => connection.once("remoteSettings", resolve));

    expect(settings).toMatchObject({ maxHeaderListSize: 16_384, maxConcurrentStreams: 256 });
  });

  it.each([17_000, 70_000, 120_000])(
    "causes an immediate stream reset at %d bytes, and the server keeps serving",
    async (bytes) => {
      const api = deployment.api(authority);
      const connection = connectHttp2(`http://${authority.address}`, {
        maxSendHeaderBlockLength: 1_000_000,
      });
      deployment.defer(() => {
        connection.destroy();
      });
      connection.on("error", () => undefined);
      await new Promise((resolve) => connection.once("remoteSettings", resolve));
      const { stream } = call(connection, "/grpc.health.v1.Health/List", {
        "x-large": "<".repeat(bytes),
      });
      if (!stream.closed) await new Promise((resolve) => stream.once("close", resolve));

      expect(stream.rstCode).not.toBe(0);
      expect((await api.create()).token).not.toBe("");
    },
  );
});

/** Starts a gRPC call by sending its headers, but sends no request message. */
function call(
  connection: ReturnType<typeof connectHttp2>,
  path: string,
  extra: Readonly<Record<string, string>>,
) {
  const stream = openCall(connection, path, extra);
  const response = new Promise<IncomingHttpHeaders>((resolve) => {
    stream.once("response", resolve);
  });
  return { stream, response };
}
