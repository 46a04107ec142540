import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { createServer as createHttp2Server, type ServerHttp2Stream } from "node:http2";
import { createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";

import {
  type ClientCredentials,
  type ConnectionFailure,
  SessionAuthorityError,
  type SessionClient,
  type SessionClientOptions,
} from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import {
  callersSection,
  keyedCaller,
  newServiceKey,
  type TestCaller,
} from "../../kit/deployment/callers.ts";
import type { InstanceOptions } from "../../kit/deployment/deployment.ts";
import { LONG_TIMING, PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { freePort, listeningPort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";
import type { Certificate } from "../../kit/tls/certificates.ts";

const FAILING =
  "cannot receive revocations from the authority; retrying. Cached sessions are " +
  "revalidated if no Sync succeeds within the staleness bound";

/*
 * Provokes real connection failures with wrong addresses, ports and certificates, and checks that
 * the SDK reports the right cause. The SDK classifies failures by the error messages of grpc-js,
 * Node and OpenSSL, so these tests also detect when one of them changes its wording.
 */

const suite = suiteDeployment();
const ca = suite.certificateAuthority();
const otherCa = suite.certificateAuthority("another authority");
const trustedCertificate = ca.issue({ names: "DNS:service.example" });
const untrustedCertificate = otherCa.issue({ names: "DNS:service.example" });

/** Starts an authority with a certificate for these names, and returns its address. */
async function tlsAuthority({ names = "IP:127.0.0.1", isMutual = false } = {}): Promise<string> {
  const { certPath, keyPath } = ca.issue({ names });
  const callers: TestCaller[] = [
    { name: "service", roles: ["validator"], tenants: ["acme"], dnsNames: ["service.example"] },
  ];
  const mutual = isMutual
    ? { tls: { certPath, keyPath, clientCaPath: ca.path }, configuration: callersSection(callers) }
    : { tls: { certPath, keyPath } };
  return await addressOf(mutual);
}

async function addressOf(options?: InstanceOptions): Promise<string> {
  return (await deployment.startAuthority(options)).address;
}

/** Starts a TLS server that does not serve gRPC, and returns its address. */
async function tlsServer({ days = 1, protocol = "h2" }): Promise<string> {
  const { cert, key } = ca.issue({ names: "IP:127.0.0.1", days });
  return await listen(createTlsServer({ cert, key, ALPNProtocols: [protocol] }));
}

/** Starts a server other than an authority on a free port, and returns its address. */
async function listen(server: Server): Promise<string> {
  const sockets = new Set<Socket>();
  server.on("connection", (socket: Socket) => {
    sockets.add(socket.on("error", () => undefined));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  deployment.defer(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return `127.0.0.1:${String(listeningPort(server.address()))}`;
}

interface LoggingClient {
  readonly client: SessionClient;
  /** The lines that the client logs when it stops or resumes receiving revocations. */
  readonly lines: [message: string, fields: object][];
}

function connect(target: string, options: Partial<SessionClientOptions> = {}): LoggingClient {
  const lines: LoggingClient["lines"] = [];
  function note(message: string, fields: object = {}): void {
    if (message.includes("revocations from the authority")) lines.push([message, fields]);
  }
  const client = deployment.sdk(target, { ...options, logger: { info: note, warn: note } });
  return { client, lines };
}

async function refusal(call: Promise<unknown>): Promise<SessionAuthorityError> {
  const thrown: unknown = await call.catch((error: unknown) => error);
  if (thrown instanceof SessionAuthorityError) return thrown;
  throw new Error("the call did not fail as it should", { cause: thrown });
}

type Row = readonly [
  title: string,
  cause: ConnectionFailure,
  target: () => Promise<string>,
  credentials: () => ClientCredentials,
];

function trusting(): ClientCredentials {
  return { rootCertificates: ca.cert };
}

function withCertificate({ cert, key }: Certificate): ClientCredentials {
  return { rootCertificates: ca.cert, certificateChain: cert, privateKey: key };
}

function plaintext(): ClientCredentials {
  return "plaintext";
}

/** Misconfigurations that persist until an operator fixes them. */
const PERMANENT_FAILURES: readonly Row[] = [
  [
    "a server certificate from a CA outside rootCertificates",
    "certificate-untrusted",
    () => tlsAuthority(),
    () => ({ rootCertificates: otherCa.cert }),
  ],
  [
    "a server certificate from a CA outside the system's trust store",
    "certificate-untrusted",
    () => tlsAuthority(),
    () => ({}),
  ],
  [
    "a server certificate for another host name",
    "certificate-name-mismatch",
    () => tlsAuthority({ names: "DNS:elsewhere.example" }),
    trusting,
  ],
  ["an expired server certificate", "certificate-expired", () => tlsServer({ days: -1 }), trusting],
  [
    "a missing client certificate",
    "client-certificate-required",
    () => tlsAuthority({ isMutual: true }),
    trusting,
  ],
  ["TLS to a plaintext port", "not-tls", () => addressOf(), trusting],
  ["an invalid address", "address-invalid", () => Promise.resolve("ipv4:999.1.1.1:1"), plaintext],
];

const TRANSIENT_FAILURES: readonly Row[] = [
  [
    "the wrong port",
    "connection-refused",
    async () => `127.0.0.1:${String(await freePort())}`,
    plaintext,
  ],
  [
    "an unresolvable host name",
    "name-unknown",
    () => Promise.resolve("dns:///nowhere.invalid:7443"),
    plaintext,
  ],
  ["plaintext to a TLS port", "connection-closed", () => tlsAuthority(), plaintext],
  [
    "a client certificate that the authority rejects",
    "connection-closed",
    () => tlsAuthority({ isMutual: true }),
    () => withCertificate(untrustedCertificate),
  ],
  ["an HTTP/1.1 server", "not-http2", () => listen(createHttpServer()), plaintext],
  [
    "an HTTP/1.1 server with TLS",
    "tls-refused",
    () => tlsServer({ protocol: "http/1.1" }),
    trusting,
  ],
  ["a server that never responds", "connect-timeout", () => listen(createServer()), plaintext],
];

describe("an SDK client that connects to an authority", () => {
  it.each([...PERMANENT_FAILURES, ...TRANSIENT_FAILURES])(
    "reports %s as the connection failure %s",
    async (...[, cause, target, credentials]) => {
      const timing = cause === "connect-timeout" && PRODUCTION_TIMING.client;
      const { client, lines } = connect(await target(), { ...timing, credentials: credentials() });
      expect((await client.validate(`cc1_${"0".repeat(73)}`)).kind).toBe("invalid");

      await eventually(() => client.status().lastFailure?.cause === cause);
      const failure = await eventually(async () => {
        const error = await refusal(client.create({ subject: "ada" }));
        return error.connectionFailure === cause ? error : undefined;
      });

      expect(failure).toMatchObject({
        reason: cause === "connect-timeout" ? "timeout" : "unreachable",
        applied: "no",
      });
      expect(failure.message).not.toMatch(/Last error|SSL|127\.0\.0\.1|:\d/);
      await eventually(() =>
        lines.some(([, fields]) => "cause" in fields && fields.cause === cause),
      );
      expect(JSON.stringify(lines)).not.toMatch(/Last error|SSL|127\.0\.0\.1/);
    },
  );

  it.each(PERMANENT_FAILURES)(
    "rejects ready() on a permanent failure: %s",
    async (...[, cause, target, credentials]) => {
      const { client } = connect(await target(), { credentials: credentials() });

      expect(await refusal(client.ready())).toMatchObject({
        connectionFailure: cause,
        applied: "no",
      });
      // A second ready() waits for a new failure, because the earlier cause may have been fixed.
      expect(await refusal(client.ready())).toMatchObject({ connectionFailure: cause });
    },
  );

  it.each(TRANSIENT_FAILURES)(
    "keeps ready() pending on a failure that may be temporary: %s",
    async (...[, , target, credentials]) => {
      const { client } = connect(await target(), { credentials: credentials() });
      const { signal, abort } = abortable();
      const waiting = refusal(client.ready({ signal }));
      await eventually(() => client.status().counters.syncFailures >= 6);
      abort();

      expect(await waiting).toMatchObject({ reason: "cancelled" });
    },
  );

  it("becomes ready over mutual TLS with the right certificates", async () => {
    const target = await tlsAuthority({ isMutual: true });
    const { client } = connect(target, { credentials: withCertificate(trustedCertificate) });
    await client.ready();

    expect(client.status().state).toBe("fresh");
  });

  it("reports a call as not applied if it is cancelled before the connection is established", async () => {
    const silent = createServer();
    const { client } = connect(await listen(silent));
    const { signal, abort } = abortable();
    const creating = refusal(client.create({ subject: "ada", signal }));
    await once(silent, "connection");
    abort();

    expect(await creating).toMatchObject({ reason: "cancelled", applied: "no" });
  });

  it.each([
    ["breaks", (stream: ServerHttp2Stream) => stream.session?.destroy(), "connection-lost"],
    ["stops responding", () => undefined, undefined],
  ])(
    "reports that a call may have been applied if the connection %s during the call",
    async (...row) => {
      const [, onStream, connectionFailure] = row;
      const peer = createHttp2Server().on("stream", (stream) => {
        stream.on("error", () => undefined);
        onStream(stream);
      });
      const timing = connectionFailure === undefined ? PRODUCTION_TIMING : LONG_TIMING;
      const { client } = connect(await listen(peer), timing.client);

      expect(await refusal(client.create({ subject: "ada" }))).toMatchObject({
        reason: connectionFailure === undefined ? "timeout" : "unreachable",
        connectionFailure,
        applied: "unknown",
      });
    },
  );

  it("logs the connection failure and then the recovery if it starts before the authority", async () => {
    const port = await freePort();
    const { client, lines } = connect(`127.0.0.1:${String(port)}`);
    const ready = client.ready();
    await eventually(() => client.status().counters.syncFailures >= 6);
    await addressOf({ listen: { host: "127.0.0.1", port } });
    await ready;
    await eventually(() => lines.at(-1)?.[0] === "receiving revocations from the authority again");

    const why = expect.stringMatching(/nothing listens/) as string;
    expect(lines).toContainEqual([FAILING, { cause: "connection-refused", why }]);
    expect(client.status().lastFailure?.ageMs).toBeGreaterThan(0);
  });
});

function abortable(): { readonly signal: AbortSignal; readonly abort: () => void } {
  const controller = new AbortController();
  return {
    signal: controller.signal,
    abort: () => {
      controller.abort();
    },
  };
}

describe("a caller", () => {
  const known = keyedCaller("issuer", ["issuer"], ["acme"]);

  it.each([
    ["with an unknown service key", newServiceKey(), "caller-unknown"],
    ["without permission to watch revocations", known.key, "caller-not-allowed"],
  ])(
    "%s gets the reason from ready(), status() and the log",
    async (_title, serviceKey = "", reason) => {
      const target = await addressOf({ configuration: callersSection([known]) });
      const { client, lines } = connect(target, { serviceKey });

      expect(await refusal(client.ready())).toMatchObject({ reason, applied: "no" });
      expect(client.status().lastFailure).toMatchObject({ cause: reason });
      expect(lines).toContainEqual([FAILING, { cause: reason }]);
      expect(JSON.stringify([lines, client.status()])).not.toContain(serviceKey);
    },
  );
});
