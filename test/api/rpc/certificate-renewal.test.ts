import { writeFileSync } from "node:fs";

import { silentLog } from "#server/base/log.ts";
import { call, connect } from "#server/cli/common/connection.ts";
import { startEdge } from "#server/edge/edge.ts";
import { ListSessionsRequest } from "@coatcheck/proto";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { createTestClient } from "../../kit/clients/sdk.ts";
import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { LONG_TIMING } from "../../kit/deployment/timing.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { ROOT } from "../../kit/process/child.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { RenewedFiles } from "../../kit/tls/certificates.ts";

const EXPIRED = "this client's certificate has expired";

const ca = suiteDeployment().certificateAuthority();
const server = ca.issue({ names: "IP:127.0.0.1" });
const expired = ca.issue({ names: "DNS:orders", days: -1 });

async function start(isMutual = true) {
  const authority = await deployment.startAuthority({
    tls: { ...server, clientCaPath: isMutual ? ca.path : undefined },
  });
  const files = new RenewedFiles(ca.folder, "rename", { ca: ca.cert, ...expired });
  return { target: authority.address, files };
}

/** Opens the connection of a command, and returns a function that makes a call on it. */
function command(options: Parameters<typeof connect>[0]): () => Promise<unknown> {
  const connection = deployment.use(connect(options));
  const request = ListSessionsRequest.create({ tenantId: "acme", subject: "ada" });
  return () => call(connection, "listSessions", request);
}

describe("an expired client certificate", () => {
  it("is named by the SDK, which recovers once the files are renewed", async () => {
    const { target, files } = await start();
    const client = deployment.sdk(target, { credentials: files.credentials });

    await expect(client.ready()).rejects.toThrow(EXPIRED);
    expect(client.status().lastFailure?.cause).toBe("client-certificate-refused");

    files.renew(ca.issue({ names: "DNS:orders" }));
    await eventually(() => client.create({ subject: "ada" }));
  });

  it.each([true, false])(
    "in a Buffer fails only if the authority asks for it (%s)",
    async (isMutual) => {
      const { target } = await start(isMutual);
      const credentials = {
        rootCertificates: ca.cert,
        certificateChain: expired.cert,
        privateKey: expired.key,
      };
      await using client = createTestClient(target, { credentials });

      const outcome = await client.create({ subject: "ada" }).then(() => "created", String);

      expect(outcome).toContain(isMutual ? EXPIRED : "created");
    },
  );

  it("is named by a command's connection, which recovers once the files are renewed", async () => {
    const { target, files } = await start();
    const list = command({ target, ca: files.caPath, cert: files.certPath, key: files.keyPath });

    await expect(list()).rejects.toThrow(EXPIRED);

    files.renew(ca.issue({ names: "DNS:orders" }));
    await eventually(list);
  });

  it.each([[["watch"]], [["probe", "--rounds=1", "--instances=1"]]])(
    "is named by %j",
    async (args) => {
      const { target, files } = await start();

      const { code, stdout, stderr } = await runCli([
        `--target=${target}`,
        ...files.flags,
        ...args,
      ]);

      expect(stdout + stderr).toContain(EXPIRED);
      expect(code).toBe(3);
    },
  );
});

it("logs an edge's expired client certificate as the cause of a 503, and the recovery", async () => {
  const { target, files } = await start();
  const { cert: certificateChain, key: privateKey } = ca.issue({ names: "DNS:login" });
  const credentials = { rootCertificates: ca.cert, certificateChain, privateKey };
  const login = deployment.sdk(target, { credentials });
  const { token } = await login.create({ subject: "ada" });
  const lines: Record<string, unknown>[] = [];
  const edge = deployment.use(
    await startEdge({
      configurationPath: `${ROOT}server/edge/edge.yaml`,
      authority: { target, credentials: files.credentials, ...LONG_TIMING.client },
      listen: { http: { host: "127.0.0.1", port: 0 } },
      log: { ...silentLog, info: (line) => lines.push(line), warn: (line) => lines.push(line) },
    }),
  );
  await eventually(() => lines.some(({ why }) => String(why).includes("tls.crt expired at")));
  await eventually(() => lines.some(({ cause }) => cause === "client-certificate-refused"));

  const { status } = await fetch(`http://${String(edge.addresses.http)}/v1/auth/user`, {
    headers: { "x-forwarded-method": "GET", authorization: `Bearer ${token.reveal()}` },
  });

  expect(status).toBe(503);
  expect(lines.find(({ rule }) => rule === "user")?.["why"]).toBe("client-certificate-refused");
  files.renew(ca.issue({ names: "DNS:orders" }));
  await eventually(() => lines.some(({ afterMs }) => typeof afterMs === "number"));
});

it.each(["stats", "watch"])("%s says that it used no TLS if the authority does", async (name) => {
  const { target } = await start();

  const { stderr } = await runCli([`--target=${target}`, name]);

  expect(stderr).toMatch(/used no TLS.*--env.*--ca/);
});

describe("an open connection", () => {
  it("moves to a renewed certificate at its maximum age, without a failed call", async () => {
    const callers = [
      { name: "before", roles: ["issuer"], tenants: ["acme"], dnsNames: ["before"] },
      { name: "after", roles: ["issuer"], tenants: ["acme", "globex"], dnsNames: ["after"] },
    ];
    const authority = await deployment.startAuthority({
      configuration: callersSection(callers),
      tls: { ...server, clientCaPath: ca.path },
      connections: { ageMs: 1000 },
    });
    const files = new RenewedFiles(ca.folder, "symlink", {
      ca: ca.cert,
      ...ca.issue({ names: "DNS:before" }),
    });
    const client = deployment.sdk(authority, {
      credentials: files.credentials,
      tenantIds: ["acme", "globex"],
    });
    const failures: unknown[] = [];
    await expect(client.tenant("globex").create({})).rejects.toMatchObject({
      reason: "caller-not-allowed",
    });

    files.renew(ca.issue({ names: "DNS:after" }));

    await eventually(async () => {
      await client
        .tenant("acme")
        .create({})
        .catch((error: unknown) => failures.push(error));
      return await client.tenant("globex").create({});
    });
    expect(failures).toEqual([]);
  });
});

describe("a command's connection", () => {
  it("follows the service key's file", async () => {
    const key = newServiceKey();
    const file = deployment.configurationFile(
      callersSection([{ name: "support", roles: ["revoker", "issuer"], tenants: "*", key }]),
    );
    const authority = await deployment.startAuthority({ configurationPath: file.path });
    const keyPath = `${file.path}.key`;
    writeFileSync(keyPath, newServiceKey());
    vi.stubEnv("COATCHECK_SERVICE_KEY_FILE", keyPath);
    onTestFinished(() => {
      vi.unstubAllEnvs();
    });
    const list = command({ target: authority.address });

    await expect(list()).rejects.toThrow("CALLER_UNKNOWN");

    writeFileSync(keyPath, key);
    await eventually(list);
  });
});
