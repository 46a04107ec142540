import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { readManifest } from "../../../scripts/release/manifests.ts";
import { type Child, ROOT, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { startOtlpReceiver } from "../../kit/telemetry/otlp-receiver.ts";
import { eventually } from "../../kit/time/eventually.ts";
import type { Cell } from "./cell.ts";
import { documentedLines } from "./documents.ts";
import { type Sandbox, shell } from "./sandbox.ts";

/** These check the packages that scripts/embed.mjs builds into the server. */
export const EMBEDDED_CELLS: readonly Cell[] = [
  {
    name: "embedded: Pico and the licences, from tarballs",
    isCore: true,
    run: (sandbox) => sandbox.service().then(styleAndLicences),
  },
  {
    name: "embedded: Pico and the licences, from git",
    isCore: true,
    run: (sandbox) => sandbox.serviceFromGit().then(styleAndLicences),
  },
  ...["http/protobuf", "http/json", "grpc"].map((protocol) => ({
    name: `embedded: Prometheus, and OTLP over ${protocol}`,
    isCore: true,
    run: (sandbox: Sandbox) => telemetry(sandbox, protocol),
  })),
  // One version before the server's, and one after it.
  ...["1.9.1", "1.11.0"].map((version) => ({
    name: `embedded: a valid tree beside OpenTelemetry ${version}`,
    isCore: true,
    run: (sandbox: Sandbox) => besideOtherApi(sandbox, version),
  })),
];

async function styleAndLicences(project: string): Promise<void> {
  const modules = join(project, "node_modules");
  const licences = readFileSync(
    `${modules}/@coatcheck/server/dist/THIRD-PARTY-LICENSES.txt`,
    "utf8",
  );
  const { embeddedDependencies = {} } = readManifest(ROOT, "server");
  for (const [name, version] of Object.entries(embeddedDependencies)) {
    assert(!existsSync(join(modules, name)), `${name} is installed`);
    assert(licences.includes(`${name} ${version}`), `The licence of ${name} is missing`);
  }
  const pico = `${ROOT}node_modules/@picocss/pico`;
  assert(licences.includes(readFileSync(`${pico}/LICENSE.md`, "utf8")));

  const child = start(project, ["console", "--demo"]);
  try {
    const [link] = await child.waitForLine(/http:\S+/);
    const response = await fetch(new URL("/lib/pico.css", link));
    assert.equal(await response.text(), readFileSync(`${pico}/css/pico.min.css`, "utf8"));
  } finally {
    await child.kill();
  }
}

async function telemetry(sandbox: Sandbox, protocol: string): Promise<void> {
  const project = await sandbox.service();
  await using receiver = await startOtlpReceiver(protocol);
  const metrics = `127.0.0.1:${await freePort()}`;
  const child = start(project, ["serve"], {
    ...receiver.env,
    OTEL_METRIC_EXPORT_INTERVAL: "1000",
    COATCHECK_LISTEN: "127.0.0.1:0",
    COATCHECK_METRICS_LISTEN: metrics,
  });
  try {
    const [, target = ""] = await child.waitForLine(/listens on (\S+),/);
    await shell(`node_modules/.bin/coatcheck --target ${target} sessions create acme ada`, project);

    assert.match(await (await fetch(`http://${metrics}/metrics`)).text(), /^coatcheck_build_info/m);
    await eventually(() => receiver.spans().some(({ name }) => name.endsWith("CreateSession")));
    await eventually(() => receiver.exports.some((each) => each.resourceMetrics !== undefined));
  } finally {
    await child.kill();
  }
}

async function besideOtherApi(sandbox: Sandbox, version: string): Promise<void> {
  // An empty package stands in for it, because CI's registry has only the locked versions.
  const stub = JSON.stringify({ name: "@opentelemetry/api", version });
  await sandbox.project(
    `mkdir package && echo '${stub}' > package/package.json && tar -czf api.tgz package`,
    "export npm_config_package_lock_only=true",
    "npm install --prefix . ./api.tgz",
    documentedLines("install the SDK"),
    documentedLines("install the server"),
    "npm ls --all",
  );
}

function start(project: string, args: readonly string[], env: Record<string, string> = {}): Child {
  return startProcess(join(project, "node_modules/.bin/coatcheck"), args, { env });
}
