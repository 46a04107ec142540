import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { copyFileSync, existsSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import type { Child, ChildOptions } from "../../test/kit/process/child.ts";
import { startBuilt } from "../runner/builds.ts";
import type { Bench } from "../runner/scenario.ts";
import { profileFlags } from "../runner/servers.ts";

const FOLDER = fileURLToPath(new URL(".", import.meta.url));
const LOCK = `${FOLDER}package-lock.json`;
/** A copy of the lock file from when it was installed. */
const INSTALLED_LOCK = `${FOLDER}node_modules/.coatcheck-lock`;

interface Manifest {
  readonly version: string;
  readonly dependencies: Readonly<Record<string, string>>;
}

interface AppOptions extends Pick<ChildOptions, "args" | "env"> {
  /** The name of the CPU profile. @default the application's name */
  readonly profile?: string;
}

/** One of the applications in `bench/compare`. */
export interface App {
  readonly child: Child;
  readonly origin: string;
}

/** Many applications can start at once. */
const START_TIMEOUT_MS = 300_000;

/** Installs the locked libraries if necessary. They are not dependencies of Coatcheck. */
export function installLibraries(): void {
  if (existsSync(INSTALLED_LOCK) && readFileSync(INSTALLED_LOCK).equals(readFileSync(LOCK))) return;
  console.log("Installing the locked libraries of bench/compare (npm ci)");
  const args = ["ci", "--ignore-scripts", "--no-audit", "--no-fund"];
  const { status } = spawnSync("npm", args, { cwd: FOLDER, stdio: ["ignore", 2, 2] });
  if (status !== 0) {
    // A violated guarantee exits with 1.
    process.exitCode = 2;
    throw new Error("Cannot install the libraries of bench/compare");
  }
  copyFileSync(LOCK, INSTALLED_LOCK);
}

/** Lists the installed versions for the report. */
export function versionsNote(): string {
  const versions = Object.keys(readManifest("package.json").dependencies).map(
    (name) => `${name} ${readManifest(`node_modules/${name}/package.json`).version}`,
  );
  return `Each library is configured as its documentation shows. The installed versions were ${versions.join(", ")}.`;
}

function readManifest(path: string): Manifest {
  return JSON.parse(readFileSync(`${FOLDER}${path}`, "utf8")) as Manifest;
}

/** Starts an application until the scenario ends. `args` are its store's URL and its variant. */
export async function startApp(
  bench: Bench,
  name: string,
  { args = [], env: variables, profile = name }: AppOptions,
): Promise<App> {
  installLibraries();
  const env = { NODE_ENV: "production", ...variables };
  const nodeArgs = profileFlags(bench, profile);
  const child = startBuilt(bench, `bench/compare/${name}.mjs`, { args, env, nodeArgs });
  // Node writes a profile only at an orderly exit.
  if (nodeArgs.length > 0) bench.defer(() => child.kill("SIGTERM"));
  const [, port = ""] = await child.waitForLine(/^listens on (\d+)$/, START_TIMEOUT_MS);
  return { child, origin: `http://127.0.0.1:${port}` };
}

/** Logs a new user in, and returns the cookie. */
export async function logIn({ origin }: Pick<App, "origin">, query = ""): Promise<string> {
  const { status, headers } = await fetch(`${origin}/login${query}`, { method: "POST" });
  assert.equal(status, 204);
  return headers.getSetCookie()[0]?.split(";")[0] ?? "";
}

/** Requests the page that needs a login, and returns the status. */
export async function visit({ origin }: App, cookie: string): Promise<number> {
  const response = await fetch(`${origin}/me`, { headers: { cookie } });
  await response.arrayBuffer();
  return response.status;
}
