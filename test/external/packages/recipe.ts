// Runs a framework's page of docs/sdk on the framework's latest release, and stops it with SIGTERM.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { dirname, join } from "node:path";

import { createSessionClient, type SessionClient } from "@coatcheck/client";
import { startTestAuthority, type TestAuthority } from "@coatcheck/server/testing";
import { type Browser, chromium } from "playwright-core";

import { developmentVersions } from "../../../scripts/release/manifests.ts";
import { codeBlocksOf } from "../../kit/docs/code-blocks.ts";
import { type Child, ROOT, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { type Cell, RuntimeMissing } from "./cell.ts";
import { documentedLines } from "./documents.ts";
import { type Sandbox, shell } from "./sandbox.ts";

const CHROMIUM = process.env["COATCHECK_TEST_CHROMIUM"] ?? "/usr/bin/chromium";
const NO_TELEMETRY = "export NEXT_TELEMETRY_DISABLED=1 DO_NOT_TRACK=1";

/** The contents of files, by their paths in a project. */
type Files = Readonly<Record<string, string>>;

interface Recipe {
  readonly name: string;
  /** The package whose version is printed. */
  readonly framework: string;
  /** The packages to install. Recipes with the same list share a project. */
  readonly packages: readonly string[];
  /** Shell commands that make the project like the framework's template. */
  readonly setUp?: string;
  /** The application. The authority's address replaces `127.0.0.1:7443` in it. */
  readonly files: () => Files | Promise<Files>;
  readonly build?: string;
  /** The command of a server that listens on `$HOST` and `$PORT`. */
  readonly start: string;
  /** The server's exit code after SIGTERM. @default 0 */
  readonly exitCode?: number;
  /** Uses the server. It must make the server's client connect. */
  readonly check: (site: Site) => Promise<void>;
}

/** A running application. */
export interface Site {
  readonly url: string;
  readonly server: Child;
  readonly authority: TestAuthority;
  /** The test's own client. */
  readonly sessions: SessionClient;
  /** Adds files to the server's working directory. */
  readonly write: (files: Files) => void;
}

/** Returns a cell that builds, starts, checks and stops a recipe, and prints the framework's version. */
export function recipeCell(recipe: Recipe): Cell {
  return { name: `Recipe: ${recipe.name}`, run: (sandbox) => run(recipe, sandbox) };
}

/** Returns the code blocks of a page in docs/sdk whose first line names a file. */
export function filesOf(page: string): Files {
  return Object.fromEntries(
    codeBlocksOf(`docs/sdk/${page}`).flatMap(({ code }) => {
      const path = /^\/\/ (\S+)\n/.exec(code)?.[1];
      return path === undefined ? [] : [[path, code]];
    }),
  );
}

export async function launchBrowser(): Promise<Browser> {
  if (!existsSync(CHROMIUM)) throw new RuntimeMissing(`${CHROMIUM} is not installed`);
  return await chromium.launch({ executablePath: CHROMIUM });
}

async function run(recipe: Recipe, sandbox: Sandbox): Promise<string> {
  const project = await installLatest(sandbox, recipe.packages, recipe.setUp);
  await using authority = await startTestAuthority();
  await using sessions = createSessionClient({
    target: authority.address,
    credentials: "plaintext",
    tenantId: "acme",
    clientName: "test",
  });
  await using cleanUp = new AsyncDisposableStack();
  function write(files: Files): void {
    for (const [name, text] of Object.entries(files)) {
      const path = join(project, name);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, text.replace("127.0.0.1:7443", authority.address));
      cleanUp.adopt(path, rmSync);
    }
  }
  write(await recipe.files());
  if (recipe.build !== undefined) await shell(`${NO_TELEMETRY}\n${recipe.build}`, project);

  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const script = `${NO_TELEMETRY}\ncd "$0"\nexec ${recipe.start}`;
  const server = startProcess("sh", ["-ec", script, project], {
    env: { HOST: "127.0.0.1", PORT: String(port), ORIGIN: url },
  });
  cleanUp.defer(async () => {
    await server.kill();
  });
  try {
    await eventually(async () => server.hasEnded || (await accepts(port)));
    await recipe.check({ url, server, authority, sessions, write });
    await stop(server, recipe.exitCode ?? 0);
  } catch (cause) {
    if (cause instanceof RuntimeMissing) throw cause;
    throw new Error(`${(cause as Error).stack}\n${server.stderr}`, { cause });
  }
  return versionIn(project, recipe.framework);
}

/** Returns a project with the SDK, TypeScript and the latest releases of `packages`. */
export async function installLatest(
  sandbox: Sandbox,
  packages: readonly string[],
  setUp = "",
): Promise<string> {
  const versions = developmentVersions(ROOT);
  const types = ["typescript", "@types/node"].map((name) => `${name}@${versions[name]}`);
  const latest = packages.map((name) => `${name}@latest`);
  return await sandbox.project(
    documentedLines("install the SDK"),
    setUp,
    `npm install --save-dev ${[...latest, ...types].join(" ")}`,
  );
}

async function accepts(port: number): Promise<true> {
  await using socket = connect(port, "127.0.0.1");
  await once(socket, "connect");
  return true;
}

/** The server must exit by itself. An open client would keep it alive for ever. */
async function stop(server: Child, code: number): Promise<void> {
  const exited = server.kill("SIGTERM");
  await eventually(() => {
    assert(server.hasEnded, "The server outlives SIGTERM");
    return true;
  });
  assert.deepEqual(await exited, { code, signal: null });
}

function versionIn(project: string, name: string): string {
  const manifest = readFileSync(join(project, "node_modules", name, "package.json"), "utf8");
  return `${name} ${(JSON.parse(manifest) as { version: string }).version}`;
}
