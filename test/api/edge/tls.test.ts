import { X509Certificate } from "node:crypto";
import { copyFileSync } from "node:fs";
import { Agent, get, type RequestOptions } from "node:https";
import { join } from "node:path";
import { TLSSocket } from "node:tls";

import { silentLog } from "#server/base/log.ts";
import { startEdge } from "#server/edge/edge.ts";
import { omitIpServerName } from "@coatcheck/proto";
import { Client, credentials, status } from "@grpc/grpc-js";
import { describe, expect, it, onTestFinished } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import type { Certificate } from "../../kit/tls/certificates.ts";
import { startEdgeDeployment } from "./deployment.ts";

const ANY = { host: "127.0.0.1", port: 0 };
const listen = { http: ANY, grpc: ANY, metrics: ANY, health: ANY };
const SERVER = { names: "IP:127.0.0.1" };

const ca = suiteDeployment().certificateAuthority();
const proxy = ca.issue({ names: "DNS:proxy" });

/** Requests /livez, and returns the serial number of the edge's certificate or "refused". */
async function overHttps(address = "", options: RequestOptions = {}): Promise<string> {
  return await new Promise((resolve) => {
    get(`https://${address}/livez`, { ca: ca.cert, agent: false, ...options }, (response) => {
      const { socket } = response;
      const serialNumber =
        socket instanceof TLSSocket ? socket.getPeerCertificate().serialNumber : "";
      response.resume().on("end", () => {
        resolve(serialNumber);
      });
    }).on("error", () => {
      resolve("refused");
    });
  });
}

/** Sends an empty Check request, and returns the call's status. */
async function overGrpc(address = "", identity?: Certificate): Promise<status> {
  const tls = omitIpServerName(credentials.createSsl(ca.cert, identity?.key, identity?.cert));
  const client = deployment.use(new Client(address, tls));
  const path = "/envoy.service.auth.v3.Authorization/Check";
  return await new Promise((resolve) => {
    client.makeUnaryRequest(path, Buffer.from.bind(Buffer), String, "", (error) => {
      resolve(error?.code ?? status.OK);
    });
  });
}

function serialOf({ cert }: Certificate): string {
  return new X509Certificate(cert).serialNumber;
}

describe("an edge with TLS", () => {
  it("serves HTTP and gRPC to any client without a client CA", async () => {
    const tls = ca.issue(SERVER);
    const { edge } = await startEdgeDeployment({}, { listen, tls });

    expect(await overHttps(edge.addresses.http)).toBe(serialOf(tls));
    expect(await overGrpc(edge.addresses.grpc)).toBe(status.OK);
  });

  it("warns about a certificate in the last third of its life", async () => {
    const tls = ca.issueBetween(SERVER.names, Date.now() - 3 * 3_600_000, Date.now() + 3_600_000);
    const log = new CollectedLog();

    await startEdgeDeployment({}, { listen, tls, log });

    const named = log.entries.flatMap(({ fields }) => fields["certificate"] ?? []);
    expect(named).toEqual([tls.certPath]);
  });

  it("serves only clients of the client CA, except on the health port (S-62)", async () => {
    const edgeCertificate = ca.issue(SERVER);
    const { edge } = await startEdgeDeployment(
      {},
      { listen, tls: { ...edgeCertificate, clientCaPath: ca.path } },
    );
    const { http, grpc, health = "" } = edge.addresses;
    const other = ca.selfSigned({ names: "DNS:proxy" });

    expect(await overHttps(http, proxy)).toBe(serialOf(edgeCertificate));
    expect(await overGrpc(grpc, proxy)).toBe(status.OK);
    for (const identity of [undefined, other]) {
      expect(await overHttps(http, identity)).toBe("refused");
      expect(await overGrpc(grpc, identity)).toBe(status.UNAVAILABLE);
    }
    expect((await fetch(`http://${health}/readyz`)).status).toBe(200);
  });

  it("moves a kept-alive connection to a renewed certificate", async () => {
    const [first, second] = [ca.issue(SERVER), ca.issue(SERVER)];
    const { edge } = await startEdgeDeployment({}, { listen, tls: first });
    const agent = new Agent({ keepAlive: true });
    onTestFinished(agent.destroy.bind(agent));
    const serials = new Set([await overHttps(edge.addresses.http, { agent })]);

    copyFileSync(second.certPath, first.certPath);
    copyFileSync(second.keyPath, first.keyPath);

    await eventually(
      async () => serials.add(await overHttps(edge.addresses.http, { agent })).size > 1,
    );
    expect([...serials]).toEqual([serialOf(first), serialOf(second)]);
  });

  it("is not ready once its certificate has expired", async () => {
    const { edge, clock } = await startEdgeDeployment({}, { listen, tls: ca.issue(SERVER) });

    clock.shiftMs += 2 * 86_400_000;

    const response = await fetch(`http://${edge.addresses.health ?? ""}/readyz`);
    expect(await response.text()).toBe("the certificate in --tls-cert has expired\n");
  });

  it("may listen on other addresses with a client CA, which then protects the metrics too", async () => {
    // This spelling of 127.0.0.1 does not count as loopback.
    const exposed = { host: "127.1", port: 0 };
    const edgeCertificate = ca.issue(SERVER);
    const { folder, tcpProxy } = await startEdgeDeployment();
    const edge = deployment.use(
      await startEdge({
        configurationPath: join(folder, "edge.yaml"),
        authority: { target: tcpProxy.address, credentials: "plaintext" },
        listen: { http: exposed, metrics: exposed, health: exposed },
        tls: { ...edgeCertificate, clientCaPath: ca.path },
        log: silentLog,
      }),
    );

    for (const address of [edge.addresses.http, edge.addresses.metrics]) {
      expect(await overHttps(address, proxy)).toBe(serialOf(edgeCertificate));
      expect(await overHttps(address)).toBe("refused");
    }
  });

  it.each(["http", "grpc", "metrics"])(
    "refuses a non-loopback --%s without a client CA (S-62)",
    async (protocol) => {
      const exposed = { [protocol]: { host: "127.1", port: 0 } };

      await expect(
        startEdgeDeployment({}, { listen: exposed, tls: ca.issue(SERVER) }),
      ).rejects.toThrow(
        "Require client certificates with --tls-cert, --tls-key and --tls-client-ca",
      );
    },
  );

  it.each([
    [[`--tls-client-ca=${ca.path}`], "pass both --tls-cert and --tls-key"],
    [[`--tls-cert=${ca.path}`, `--tls-key=${proxy.keyPath}`], "does not match the certificate"],
  ])("names the mistake in its TLS options (%#)", async (flags, message) => {
    const { code, stderr } = await runCli(["edge", "--check", ...flags, "server/edge/edge.yaml"]);

    expect(stderr).toContain(message);
    expect(code).toBe(2);
  });
});
