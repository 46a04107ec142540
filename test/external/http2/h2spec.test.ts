// h2spec also tests what Node and grpc-js decide, and expects responses that a gRPC server does not
// send. The authority must therefore match a bare grpc-js server, and need not pass every case.

import { execFile, execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";

import { credentials, Server, ServerCredentials } from "@grpc/grpc-js";
import { beforeAll, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { ROOT } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { print } from "../../kit/process/print.ts";
import type { Certificate } from "../../kit/tls/certificates.ts";

const MODULE = "github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible";
const FOLDER = `${ROOT}node_modules/.cache/h2spec`;
const CASE =
  /<testcase package="([^"]*)" classname="([^"]*)"[^>]*>(?:\s*<(failure|error|skipped))?/g;
/**
 * This case's requests get an immediate response, so they need not be concurrent. api/rpc/frames.test.ts
 * tests the limit with calls that stay open.
 */
const STREAM_LIMIT = "http2/5.1.2";

beforeAll(() => {
  execFileSync("go", ["install", MODULE], { env: { ...process.env, GOBIN: FOLDER } });
}, 600_000);

/**
 * Starts a relay that passes on the client's frames once it pauses. Otherwise, the results of several
 * cases depend on whether the server responds to one frame before the next arrives.
 */
async function startRelay(port: number): Promise<number> {
  const relay = createServer((client) => {
    const server = connect(port, "127.0.0.1");
    const pending: Buffer[] = [];
    const pause = setTimeout(() => server.write(Buffer.concat(pending.splice(0))), 100);
    client.on("data", (bytes: Buffer) => {
      pending.push(bytes);
      pause.refresh();
    });
    client.on("error", () => undefined).on("close", () => server.destroy());
    server.on("error", () => client.end()).pipe(client);
  });
  deployment.defer(() => relay.close());
  const relayPort = await freePort();
  await once(relay.listen(relayPort, "127.0.0.1"), "listening");
  return relayPort;
}

/** Returns each case's result, such as "failure: http2/3.5 Sends invalid connection preface". */
async function resultsOf(port: number, hasTls: boolean): Promise<string[]> {
  const report = join(deployment.folder(), "report.xml");
  const args = ["--strict", `--port=${await startRelay(port)}`, `--junit-report=${report}`];
  await new Promise((resolve) => {
    // The exit code is 1 if any case fails.
    execFile(`${FOLDER}/h2spec`, hasTls ? [...args, "--tls", "--insecure"] : args, resolve);
  });
  return [...readFileSync(report, "utf8").matchAll(CASE)]
    .filter(([, section]) => section !== STREAM_LIMIT)
    .map(([, section, title, result = "passed"]) => `${result}: ${section} ${title}`);
}

async function startBareServer(tls: Certificate | undefined): Promise<number> {
  const server = new Server();
  deployment.defer(server.forceShutdown.bind(server));
  const security =
    tls === undefined
      ? ServerCredentials.createInsecure()
      : ServerCredentials.createSsl(null, [{ cert_chain: tls.cert, private_key: tls.key }]);
  return await promisify(server.bindAsync.bind(server))("127.0.0.1:0", security);
}

it.each(["without", "with"])(
  "h2spec gives the authority and a bare grpc-js server the same results %s TLS",
  async (mode) => {
    const ca = deployment.certificateAuthority();
    const tls = mode === "with" ? ca.issue({ names: "IP:127.0.0.1" }) : undefined;
    const authority = await deployment.startAuthorityProcess({
      env: {
        COATCHECK_CONFIG: undefined,
        COATCHECK_TLS_CERT: tls?.certPath,
        COATCHECK_TLS_KEY: tls?.keyPath,
      },
    });

    const bare = await resultsOf(await startBareServer(tls), tls !== undefined);
    const results = await resultsOf(authority.port, tls !== undefined);

    const passed = results.filter((result) => result.startsWith("passed")).length;
    print(`Result: h2spec ${mode} TLS, ${passed} of ${results.length} cases pass`);
    for (const result of results.filter((it) => !it.startsWith("passed"))) print(`  ${result}`);
    expect(results).toEqual(bare);
    expect(passed).toBeGreaterThan(100);
    const api = deployment.api(authority, {
      security: tls && credentials.createSsl(readFileSync(ca.path)),
    });
    await expect(api.create()).resolves.toHaveProperty("token");
  },
  600_000,
);
