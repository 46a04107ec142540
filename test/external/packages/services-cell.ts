import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import { Client, credentials, Metadata, type ServiceError, status } from "@grpc/grpc-js";

import { codeBlocksOf } from "../../kit/docs/code-blocks.ts";
import { type Child, ROOT, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { pathWithGhz } from "../../kit/process/ghz.ts";
import { type OtlpReceiver, startOtlpReceiver } from "../../kit/telemetry/otlp-receiver.ts";
import { eventually } from "../../kit/time/eventually.ts";
import type { Cell } from "./cell.ts";
import { type Sandbox, shell } from "./sandbox.ts";

/** Follows examples/services/README.md outside the clone. Only the ports are changed. */
export const SERVICES_CELL: Cell = { name: "the services example", run };

const EXAMPLE = "examples/services";
const START_MS = 180_000;
const BALANCE = '{"user":"ada","cents":1200}';
const ENDED = '{"error":"UNAUTHENTICATED"}\n';
const CURL = "export CURL_CA_BUNDLE=setup/certificates/ca.pem";

function readme(marker: string): string {
  const block = codeBlocksOf(`${EXAMPLE}/README.md`).find((each) => each.marker === marker);
  assert(block !== undefined, `The README has no block marked "${marker}"`);
  return block.code;
}

/** A copy of the example, in which free ports replace those of the README. */
class Project {
  readonly folder: string;
  readonly #ports: ReadonlyMap<string, number>;
  readonly #children: Child[] = [];

  constructor(folder: string, ports: ReadonlyMap<string, number>) {
    this.folder = folder;
    this.#ports = ports;
    this.edit("programs.ts", (code) => code);
  }

  /** Idempotent: a file can be edited again after it has received a free port such as 30035. */
  withPorts(code: string): string {
    return code.replaceAll(/(?<=port: |localhost:)300\d\b/g, (port) => `${this.#ports.get(port)}`);
  }

  read(path: string): Buffer {
    return readFileSync(join(this.folder, path));
  }

  edit(path: string, change: (code: string) => string): void {
    writeFileSync(join(this.folder, path), this.withPorts(change(this.read(path).toString())));
  }

  async shell(lines: string): Promise<string> {
    return await shell(this.withPorts(`${CURL}\n${lines}`), this.folder, [pathWithGhz()]);
  }

  start(command: string, env: Readonly<Record<string, string>> = {}): Child {
    const child = startProcess("sh", ["-c", `cd "$0" && exec ${command}`, this.folder], { env });
    this.#children.push(child);
    return child;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#children) await child.kill("SIGTERM");
  }
}

async function run(sandbox: Sandbox): Promise<void> {
  cpSync(join(ROOT, EXAMPLE), join(sandbox.tarballs, "..", EXAMPLE), { recursive: true });
  const folder = await sandbox.project(readme("copy"));
  const ports = new Map<string, number>();
  for (const port of ["3000", "3001", "3002"]) ports.set(port, await freePort());
  await using collector = await startOtlpReceiver();
  await using project = new Project(folder, ports);
  const flags = `--ports ${await freePort()} --health-ports ${await freePort()} --redis-port ${await freePort()}`;

  const first = project.start(`${readme("start").trim()} -- ${flags}`, collector.env);
  await first.waitForLine(/^Ready/, START_MS);
  assert.equal(await project.shell(readme("log in")), `{"user":"ada"}${BALANCE}`);
  await checkTrace(collector);
  checkStream(await project.shell(readme("log out")), BALANCE);
  await first.waitForLine(/"name":"watcher".*"msg":"revoked"/);
  assert.match(await project.shell(readme("load test")), /\[OK\] +1000 responses/);
  await checkClientCertificate(project);
  await checkWatcher(project, first);
  await checkDrain(project, first);

  await addShipping(project);
  const second = project.start(readme("start"));
  await second.waitForLine(/^Ready/, START_MS);
  const position = '{"text":"Parcel 42 is on its way to ada"}';
  checkStream(await project.shell(readme("try shipping")), position);
  assert.deepEqual(await second.kill("SIGTERM"), { code: 0, signal: null }, second.stderr);

  await assert.rejects(
    project.shell("mkdir copy && cp -a *.ts setup copy && cd copy && node start.ts"),
    /setup\/ was written for another folder/,
  );
}

/** The stream and the logout print concurrently. */
function checkStream(output: string, message: string): void {
  assert(output.includes('{"loggedOut":true}'), output);
  assert(output.replace('{"loggedOut":true}', "").endsWith(`${message}\n${ENDED}`), output);
}

async function checkTrace(collector: OtlpReceiver): Promise<void> {
  await eventually(() => {
    const spans = collector.exports
      .flatMap(({ resourceSpans = [] }) => resourceSpans)
      .flatMap((group) => {
        const { resource } = group as { resource?: { attributes: Record<string, unknown> } };
        const service = resource?.attributes["service.name"];
        return group.scopeSpans.flatMap((scope) =>
          scope.spans.map((span) => ({ ...span, service })),
        );
      });
    const traceId = spans.find(({ name }) => name.endsWith("/GetBalance"))?.traceId;
    const trace = spans.filter((span) => span.traceId === traceId);
    const services = new Set(trace.map(({ service }) => service));
    assert.deepEqual(services, new Set(["gateway", "coatcheck", "billing"]));
    return true;
  });
}

/** Returns a client of billing, and the metadata of a new session. */
async function dialBilling(project: Project, hasCertificate: boolean) {
  const ca = project.read("setup/certificates/ca.pem");
  const key = project.read("setup/secrets/gateway-service.key");
  const cert = project.read("setup/certificates/gateway-service.pem");
  const tls = hasCertificate ? credentials.createSsl(ca, key, cert) : credentials.createSsl(ca);
  const { token } = await createSession(project);
  return {
    client: new Client(project.withPorts("localhost:3001"), tls),
    metadata: Metadata.fromHttp2Headers({ authorization: `Bearer ${token}` }),
  };
}

async function createSession(project: Project): Promise<{ token: string }> {
  const command = "node_modules/.bin/coatcheck sessions create --env setup/gateway.env acme grace";
  return JSON.parse(await project.shell(`${command} --json`)) as { token: string };
}

/** Sends the headers of GetBalance now, and its request at `finish`. */
function beginCall({ client, metadata }: Awaited<ReturnType<typeof dialBilling>>) {
  const { promise, resolve } = Promise.withResolvers<ServiceError | null>();
  const call = client.makeClientStreamRequest(
    "/shop.Billing/GetBalance",
    raw,
    raw,
    metadata,
    resolve,
  );
  return async function finish(): Promise<status> {
    call.end(Buffer.alloc(0));
    return (await promise)?.code ?? status.OK;
  };
}

function raw(bytes: Buffer): Buffer {
  return bytes;
}

async function checkClientCertificate(project: Project): Promise<void> {
  for (const hasCertificate of [true, false]) {
    const billing = await dialBilling(project, hasCertificate);
    assert.equal(await beginCall(billing)(), hasCertificate ? status.OK : status.UNAVAILABLE);
    billing.client.close();
  }
}

async function checkWatcher(project: Project, all: Child): Promise<void> {
  const [, pid] = await all.waitForLine(/"name":"watcher","pid":(\d+)/);
  process.kill(Number(pid), "SIGTERM");
  await all.waitForLine(/"name":"watcher".*"msg":"stopped"/);
  await project.shell(
    "node_modules/.bin/coatcheck sessions revoke-subject --env setup/operator.env acme grace",
  );

  const watcher = project.start(readme("start the watcher"));
  await watcher.waitForLine(/"subject":"grace"/, START_MS);
  assert.deepEqual(await watcher.kill("SIGTERM"), { code: 0, signal: null }, watcher.stderr);
  assert.doesNotMatch(watcher.stdout, /"kind":"session"/, "It repeated the earlier logout");
}

/** Stops everything while the gateway and billing each have a call in flight and an open stream. */
async function checkDrain(project: Project, all: Child): Promise<void> {
  const login = request(project.withPorts("https://localhost:3000/login"), {
    method: "POST",
    ca: project.read("setup/certificates/ca.pem"),
    headers: { "content-type": "application/x-www-form-urlencoded", expect: "100-continue" },
  });
  await once(login, "continue");
  await project.shell(readme("log in"));
  const curl = "curl -sN --cacert setup/certificates/ca.pem -b cookies";
  const browser = project.start(project.withPorts(`${curl} https://localhost:3000/balance/live`));
  await browser.waitForLine(/cents/);
  const billing = await dialBilling(project, true);
  const finishCall = beginCall(billing);
  const path = "/shop.Billing/WatchBalance";
  const { client, metadata } = billing;
  const stream = client.makeServerStreamRequest(path, raw, raw, Buffer.alloc(0), metadata);
  const streamFailure = once(stream, "error");
  await once(stream, "data");
  // Neither server can close a connection whose TLS handshake has not begun.
  const silent = ["localhost:3000", "localhost:3001"].map((address) =>
    connect(Number(project.withPorts(address).split(":")[1]), "127.0.0.1"),
  );
  await Promise.all(silent.map((socket) => once(socket.resume(), "connect")));

  const exit = all.kill("SIGTERM");
  await all.waitForLine(/"name":"gateway".*"msg":"draining"/);
  const [response] = (await once(login.end("name=ada&password=demo"), "response")) as [
    IncomingMessage,
  ];
  assert.equal(await text(response), '{"user":"ada"}');
  await all.waitForLine(/"name":"billing".*"msg":"draining"/);
  assert.equal(await finishCall(), status.OK);
  await Promise.all([streamFailure, browser.exited]);
  client.close();

  // All processes share the output, which ends only when the last one has exited.
  assert.deepEqual(await exit, { code: 0, signal: null }, all.stderr);
  for (const name of ["gateway", "billing"]) {
    assert.match(all.stdout, new RegExp(`"name":"${name}".*"msg":"stopped"`));
  }
}

async function addShipping(project: Project): Promise<void> {
  for (const file of ["shipping.proto", "shipping.ts"]) {
    writeFileSync(join(project.folder, file), readme(file));
  }
  project.edit("programs.ts", (code) =>
    code.replace(/billing:.*\n/, (line) => line + readme("add the program")),
  );
  project.edit("gateway.ts", (code) =>
    code.replace("app.use(auth.refusals)", (line) => readme("add the route") + line),
  );
  await project.shell("npm run check");
}
