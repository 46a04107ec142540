// The server name (SNI) that each gRPC client sends. Node 26 refuses to send an IP address, and
// earlier versions send it, so these tests look at the handshake.

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { pipeline } from "node:stream";
import { createServer } from "node:tls";

import { omitIpServerName } from "@coatcheck/proto";
import { Client, credentials } from "@grpc/grpc-js";
import { describe, expect, it, onTestFinished } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { listeningPort } from "../../kit/process/free-port.ts";
import { startOtlpReceiver } from "../../kit/telemetry/otlp-receiver.ts";
import { eventually } from "../../kit/time/eventually.ts";

const HAS_IPV6 = Object.values(networkInterfaces())
  .flat()
  .some((entry) => entry?.address === "::1");
const HOSTS = HAS_IPV6 ? ["127.0.0.1", "[::1]"] : ["127.0.0.1"];
const NAMES = "IP:127.0.0.1,IP:::1,DNS:localhost";
const NO_NAME = new Set([false]);

const suite = suiteDeployment();
const ca = suite.certificateAuthority();
const otherCa = suite.certificateAuthority("another authority");
const certificate = ca.issue({ names: NAMES });
const authority = await suite.startAuthority();

interface TlsTerminator {
  readonly target: string;
  /** The server names of all handshakes; false for a handshake without one. */
  readonly names: ReadonlySet<unknown>;
}

/** Starts a TLS terminator in front of a plaintext server. */
async function startTlsTerminator(
  host: string,
  { cert, key } = certificate,
  backend = authority.address,
): Promise<TlsTerminator> {
  const names = new Set<unknown>();
  const server = createServer({ cert, key, ALPNProtocols: ["h2"] }, (socket) => {
    names.add(socket.servername);
    const upstream = connect(Number(backend.split(":").at(-1)), "127.0.0.1");
    pipeline(socket, upstream, socket, () => undefined);
  });
  const sockets: Socket[] = [];
  server.on("connection", (socket: Socket) => sockets.push(socket));
  await once(server.listen(0, host === "[::1]" ? "::1" : "127.0.0.1"), "listening");
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return { target: `${host}:${listeningPort(server.address())}`, names };
}

async function createSessionAt(target: string): Promise<unknown> {
  const service = deployment.sdk(target, {
    credentials: { rootCertificates: ca.cert },
  });
  return await service.create({ subject: "ada" });
}

/** Returns the details of the status with which a call of an unknown method ends. */
async function callWith(target: string, options: Record<string, string> = {}): Promise<string> {
  const client = deployment.use(
    new Client(target, omitIpServerName(credentials.createSsl(ca.cert)), {
      "grpc.enable_http_proxy": 0,
      ...options,
    }),
  );
  return await new Promise((resolve) => {
    client.makeUnaryRequest(
      "/a.B/C",
      (text: string) => Buffer.from(text),
      String,
      "",
      (error) => {
        resolve(error?.details ?? "");
      },
    );
  });
}

describe.each(HOSTS)("TLS to %s", (host) => {
  it.each(["", "dns:///", host.startsWith("[") ? "ipv6:" : "ipv4:"])(
    "has no server name from the SDK, with the prefix '%s'",
    async (prefix) => {
      const { target, names } = await startTlsTerminator(host);

      await createSessionAt(prefix + target);

      expect(names).toEqual(NO_NAME);
    },
  );

  it("has no server name from the CLI", async () => {
    const { target, names } = await startTlsTerminator(host);
    const args = ["--target", target, "--ca", ca.path, "sessions", "list", "acme", "ada"];

    const child = deployment.startCli(args);

    expect((await child.exited).code, child.stderr).toBe(0);
    expect(names).toEqual(NO_NAME);
  });

  it("has no server name from the health check", async () => {
    const { target, names } = await startTlsTerminator(host);
    const { certPath, keyPath } = certificate;
    const env = { COATCHECK_TLS_CERT: certPath, COATCHECK_TLS_KEY: keyPath };

    const child = deployment.startChild("server/src/cli/health.ts", { args: ["", target], env });

    expect((await child.exited).code, child.stdout + child.stderr).toBe(0);
    expect(names).toEqual(NO_NAME);
  });

  it("has no server name from the OTLP exporters of traces and metrics", async () => {
    await using receiver = await startOtlpReceiver("grpc");
    const collector = receiver.env["OTEL_EXPORTER_OTLP_ENDPOINT"];
    const { target, names } = await startTlsTerminator(host, certificate, collector);
    const { address } = await deployment.startAuthorityProcess({
      env: {
        ...receiver.env,
        OTEL_EXPORTER_OTLP_ENDPOINT: `https://${target}`,
        OTEL_EXPORTER_OTLP_CERTIFICATE: ca.path,
        OTEL_METRIC_EXPORT_INTERVAL: "1000",
        OTEL_TRACES_SAMPLER: "always_on",
      },
    });
    const service = deployment.sdk(address);

    await service.create({ subject: "ada" });

    await eventually(() => receiver.spans().length > 0);
    await eventually(() => receiver.exports.some((sent) => sent.resourceMetrics !== undefined));
    expect(names).toEqual(NO_NAME);
  });

  it.each(["DNS:localhost", "IP:127.0.0.2,IP:::2", "DNS:127.0.0.1"])(
    "refuses a certificate for %s",
    async (names) => {
      const { target } = await startTlsTerminator(host, ca.issue({ names }));

      expect(await callWith(target)).toContain("ERR_TLS_CERT_ALTNAME_INVALID");
    },
  );

  it("refuses a certificate from another CA", async () => {
    const { target } = await startTlsTerminator(host, otherCa.issue({ names: NAMES }));

    expect(await callWith(target)).toContain("unable to verify the first certificate");
  });

  it("sends and verifies an overridden server name", async () => {
    const named = await startTlsTerminator(host, ca.issue({ names: "DNS:sessions.example" }));
    const unnamed = await startTlsTerminator(host);
    const override = { "grpc.ssl_target_name_override": "sessions.example" };

    expect(await callWith(named.target, override)).toContain("does not implement");
    expect(named.names).toEqual(new Set(["sessions.example"]));
    expect(await callWith(unnamed.target, override)).toContain("ERR_TLS_CERT_ALTNAME_INVALID");
  });
});

describe("TLS to a host name", () => {
  it("has that name as the server name", async () => {
    const { target, names } = await startTlsTerminator("localhost");

    await createSessionAt(target);

    expect(names).toEqual(new Set(["localhost"]));
  });
});
