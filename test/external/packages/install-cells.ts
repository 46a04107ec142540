import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { readManifest, WORKSPACES } from "../../../scripts/release/manifests.ts";
import { ROOT } from "../../kit/process/child.ts";
import type { Cell } from "./cell.ts";
import { documentedLines } from "./documents.ts";
import { ALL_ENTRIES, program, runProgram, SDK_ENTRIES } from "./program.ts";
import { runExpressExample } from "./readme-cells.ts";
import { type Sandbox, shell } from "./sandbox.ts";

/** B-21. */
const SDK_PACKAGES_MAX = 40;
const SHARED = ["@grpc/grpc-js", "@opentelemetry/api"];
/** The files of a workspace that only its development needs. */
const NOT_SHIPPED =
  /^(?:\.|node_modules|dist|tsconfig\.json|Dockerfile|buf\.gen\.yaml|baseline\.binpb)/;

const SDK = documentedLines("install the SDK");
const SERVER = documentedLines("install the server");

/** These check the installed files and dependencies. */
export const INSTALL_CELLS: readonly Cell[] = [
  { name: "install: files and links", isCore: true, run: filesAndLinks },
  { name: "install: file modes", isCore: true, run: fileModes },
  { name: "install: the SDK alone", isCore: true, run: sdkAlone },
  { name: "install: beside older frameworks", isCore: true, run: besideOlderFrameworks },
  { name: "install: the SDK's lowest peers", run: lowestOfSdk },
  { name: "install: the server's lowest ranges", run: lowestOfServer },
  { name: "install: the server beside another grpc-js", run: besideAnotherGrpc },
];

async function filesAndLinks(sandbox: Sandbox): Promise<void> {
  const manual = filesIn(join(ROOT, "docs")).map((name) => join("docs", name));
  for (const workspace of WORKSPACES) {
    const folder = join(await sandbox.service(), "node_modules/@coatcheck", workspace);
    const sources = filesIn(join(ROOT, workspace));
    const links = filesIn(folder)
      .filter((name) => name.endsWith(".md"))
      .flatMap((name) =>
        [...readFileSync(join(folder, name), "utf8").matchAll(/\]\((?!\w+:)([^)#\s]+)/g)].map(
          ([, link = ""]) => join(dirname(name), link),
        ),
      );
    const missing = [
      "LICENSE",
      "README.md",
      "CHANGELOG.md",
      ...manual,
      ...sources,
      ...links,
    ].filter((name) => name.startsWith("..") || !existsSync(join(folder, name)));
    assert.deepEqual(missing, [], `Missing in ${workspace}: ${missing.join(", ")}`);
  }
}

/** Some installers keep a tarball's modes, and the service may run as another user. */
async function fileModes(sandbox: Sandbox): Promise<void> {
  const listing = await shell('for file in *.tgz; do tar -tvzf "$file"; done', sandbox.tarballs);
  const lines = listing.trim().split("\n");
  assert.deepEqual(lines.filter((line) => !/^-rw.r-.r-. /.test(line)).slice(0, 5), []);
}

function filesIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).filter(
    (name) => !NOT_SHIPPED.test(name),
  );
}

async function sdkAlone(sandbox: Sandbox): Promise<string> {
  const project = await sandbox.project(SDK);
  const under = installedIn(project).filter((name) => name !== "@coatcheck/client");
  const { peerDependencies = {} } = readManifest(ROOT, "client");
  assert.deepEqual(
    under.filter((name) => name in peerDependencies),
    ["@coatcheck/proto", ...SHARED],
  );
  assert(under.length <= SDK_PACKAGES_MAX, `${under.length} packages: ${under.join(", ")}`);
  await runIn(sandbox, project, program({ entries: [], address: await sandbox.authority() }));
  return `${under.length} packages under it, no framework`;
}

/** npm checks an optional peer's version even if the project does not use its adapter. */
async function besideOlderFrameworks(sandbox: Sandbox): Promise<void> {
  // Empty packages stand in for them, because CI's registry has only the locked versions.
  const stubs = Object.entries({ express: "4.16.1", fastify: "4.0.0" }).map(
    ([name, version]) =>
      `mkdir ${name} && echo '${JSON.stringify({ name, version })}' > ${name}/package.json`,
  );
  const resolveOnly = "export npm_config_package_lock_only=true";
  await sandbox.project(...stubs, resolveOnly, installing("./express ./fastify"), SDK);
}

async function lowestOfSdk(sandbox: Sandbox): Promise<string> {
  // Before 4.15, Express itself fails on Node 26: it reads a response's `_headers`.
  const own = lowest({ ...readManifest(ROOT, "client").peerDependencies, express: "^4.15.0" });
  const project = await sandbox.project(installing(own), SDK);
  assert.deepEqual(sharedIn(project), SHARED);
  await runIn(
    sandbox,
    project,
    program({ entries: SDK_ENTRIES, address: await sandbox.authority() }),
  );
  await runExpressExample(sandbox, project);
  return `one copy of each: ${own}`;
}

async function lowestOfServer(sandbox: Sandbox): Promise<string> {
  const own = lowest(readManifest(ROOT, "server").dependencies);
  const project = await sandbox.project(installing(own), SDK, SERVER);
  assert.deepEqual(sharedIn(project), SHARED);
  await runIn(sandbox, project, program({ entries: ["@coatcheck/server/testing"] }));
  return `one copy of each: ${own}`;
}

async function besideAnotherGrpc(sandbox: Sandbox): Promise<void> {
  const own = lowest(readManifest(ROOT, "client").peerDependencies);
  const project = await sandbox.project(installing(own), SDK, SERVER);
  assert(existsSync(join(project, "node_modules/@coatcheck/server/node_modules/@grpc/grpc-js")));
  await runIn(sandbox, project, program({ entries: ALL_ENTRIES }));
  const target = await sandbox.authority();
  await shell(`npx --no-install coatcheck --target ${target} sessions list acme ada`, project);
}

/** The lowest version of each dependency that is a range, as arguments of `npm install`. */
function lowest(ranges: Readonly<Record<string, string>> = {}): string {
  return Object.entries(ranges)
    .filter(([, range]) => /^[\^~>]/.test(range))
    .map(([name, range]) => {
      const [major, minor = "0", patch = "0"] = /[\d.]+/.exec(range)?.[0].split(".") ?? [];
      return `${name}@${[major, minor, patch].join(".")}`;
    })
    .join(" ");
}

function installing(packages: string): string {
  return `npm install --prefix . --save-exact ${packages}`;
}

/** The name of each installed package, once for each copy. */
function installedIn(project: string): string[] {
  const lock = JSON.parse(readFileSync(join(project, "package-lock.json"), "utf8")) as {
    packages: object;
  };
  return Object.keys(lock.packages).flatMap((path) => /.*node_modules\/(.+)/.exec(path)?.[1] ?? []);
}

function sharedIn(project: string): string[] {
  return installedIn(project).filter((name) => SHARED.includes(name));
}

async function runIn(sandbox: Sandbox, project: string, code: string): Promise<void> {
  await runProgram("node app.mjs", await sandbox.folderWith({ "app.mjs": code }, project));
}
