import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import type { createSessionClient } from "@coatcheck/client";

import { startProcess, ROOT } from "../../fixtures/child.js";
import { freePort } from "../../fixtures/free-port.js";
import type { Replica } from "../../fixtures/replica.js";

/**
 * The last commit before owners, token families and reports of refusals came into the contract.
 * `.ci/run` fetches it where the clone is shallow.
 */
const EARLIER = "12c9e9efff2ef3a58cf9d54c10f4c7f46a88dcb5";
/** The build that this one replaces, N−1. It moves on with each release. */
export const PREVIOUS = "6dabef7c373efcb706c62584ffd145e0cb5e4479";
const WORKSPACES = ["proto", "client", "server"];

/** The SDK of the earlier build, as far as both builds are alike. */
export interface EarlierSdk {
  readonly createSessionClient: typeof createSessionClient;
}

/** The sources of the earlier build, in a folder of their own with today's dependencies. */
interface EarlierBuild {
  /** Loads the SDK into this process, beside today's. */
  loadSdk(): Promise<EarlierSdk>;
  /** Starts an authority; on the memory store, unless `env` says otherwise. */
  startAuthority(env?: Readonly<Record<string, string>>): Promise<Replica>;
}

/** Builds it; undefined where this copy of the project has no history that goes back so far. */
export function earlierBuild(): EarlierBuild | undefined {
  const folder = unpack(EARLIER);
  if (folder === undefined) return undefined;
  return {
    loadSdk: async () => (await import(join(folder, "client/src/index.ts"))) as EarlierSdk,
    startAuthority: async (env = {}) => {
      const port = await freePort();
      const address = `127.0.0.1:${String(port)}`;
      const flags = ["--conditions=@coatcheck/source", "--import=tsx"];
      const child = startProcess(process.execPath, [...flags, join(folder, "server/src/main.ts")], {
        env: { COATCHECK_LISTEN: address, COATCHECK_LOG_LEVEL: "warn", ...env },
      });
      await child.waitForLine(/listens on/);
      return { child, port, address };
    },
  };
}

/** Writes a commit into a folder that goes with this process; undefined without such a commit. */
export function unpack(commit: string): string | undefined {
  if (!hasHistory(commit)) return undefined;
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-earlier-"));
  process.once("exit", () => {
    rmSync(folder, { recursive: true, force: true });
  });
  checkOut(commit, folder);
  linkDependencies(folder);
  return folder;
}

function hasHistory(commit: string): boolean {
  try {
    git(["cat-file", "-e", `${commit}^{commit}`]);
    return true;
  } catch {
    return false;
  }
}

/** Writes the files of the commit, by an index of its own: nothing of this clone changes. */
function checkOut(commit: string, folder: string): void {
  const env = { GIT_INDEX_FILE: join(folder, ".index") };
  git(["read-tree", commit], env);
  git(["checkout-index", "--all", `--prefix=${folder}/`], env);
}

/** Links what is installed here, and in place of today's workspaces those of the folder. */
function linkDependencies(folder: string): void {
  const installed = join(ROOT, "node_modules");
  const links = join(folder, "node_modules");
  mkdirSync(join(links, "@coatcheck"), { recursive: true });
  for (const name of readdirSync(installed)) {
    if (name !== "@coatcheck") symlinkSync(join(installed, name), join(links, name));
  }
  for (const name of WORKSPACES) {
    symlinkSync(join(folder, name), join(links, "@coatcheck", name));
    const own = join(ROOT, name, "node_modules");
    if (existsSync(own)) symlinkSync(own, join(folder, name, "node_modules"));
  }
}

function git(args: readonly string[], env: Readonly<Record<string, string>> = {}): void {
  execFileSync("git", args, { cwd: ROOT, env: { ...process.env, ...env }, stdio: "ignore" });
}
