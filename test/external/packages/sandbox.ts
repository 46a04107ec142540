import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { run } from "../../../scripts/release/command.ts";
import { developmentVersions, readManifest } from "../../../scripts/release/manifests.ts";
import { ROOT, startProcess } from "../../kit/process/child.ts";
import { RuntimeMissing } from "./cell.ts";
import { documentedLines } from "./documents.ts";

/**
 * For each JavaScript runtime, its npm package and the folder in that package that holds its
 * binary.
 */
const RUNTIMES = {
  Deno: [`@deno/linux-${process.arch}-glibc@2.9.6`, "."],
  Bun: ["@oven/bun-linux-x64@1.5.0", "bin"],
} as const;

/** A shell command that enables npm scripts, because an install from git is built by `prepare`. */
export const ALLOW_SCRIPTS = "export npm_config_ignore_scripts=false";

/** Runs a shell script in `cwd`, with `bins` first on the PATH, and returns its standard output. */
export async function shell(
  lines: string,
  cwd: string,
  bins: readonly string[] = [],
): Promise<string> {
  const path = [...bins, process.env["PATH"]].join(":");
  return await run(["env", `PATH=${path}`, "sh", "-ec", lines], cwd);
}

/** Installs test projects and tools in a folder outside the repository, each on first use. */
export class Sandbox {
  readonly #folder: string;
  readonly #installTool: string;
  readonly #cache = new Map<string, Promise<string>>();

  /**
   * @param toolRegistry The npm registry for tools and runtimes that are not in the root lock file.
   */
  constructor(folder: string, toolRegistry: string) {
    this.#folder = folder;
    this.#installTool = `npm install --prefix . --registry '${toolRegistry}'`;
  }

  /** The folder in which the manual's install commands expect the package tarballs. */
  get tarballs(): string {
    return join(this.#folder, "coatcheck/release");
  }

  /** Runs shell commands in a new folder and returns its path. The same commands run only once. */
  async project(...lines: readonly string[]): Promise<string> {
    const script = lines.join("\n");
    return await this.#once(script, async () => {
      const folder = mkdtempSync(join(this.#folder, "project-"));
      await shell(script, folder);
      return folder;
    });
  }

  /**
   * Returns a project with the three Coatcheck packages installed, and with the SDK's peer
   * dependencies at the versions that this repository uses.
   */
  async service(): Promise<string> {
    return await this.project(
      documentedLines("install the SDK"),
      documentedLines("install the server"),
      installPeers(),
    );
  }

  /** Returns the same project as `service`, but installs Coatcheck from git. */
  async serviceFromGit(): Promise<string> {
    const install = await this.withGitUrl("install from git");
    return await this.project(`(${ALLOW_SCRIPTS}\n${install})`, installPeers());
  }

  /**
   * Returns the named install commands from the manual, pointed at a temporary git repository whose
   * only commit is the current working tree.
   */
  async withGitUrl(name: string): Promise<string> {
    const repository = await this.project(
      "git init --quiet",
      `git --work-tree='${ROOT}' add --all`,
      "git -c user.name=test -c user.email=test@example.com commit --quiet --no-gpg-sign -m test",
    );
    return documentedLines(name).replace("/path/to/coatcheck", repository);
  }

  /** Writes `files` to a new folder inside `project` (default: `service`) and returns its path. */
  async folderWith(files: Readonly<Record<string, string>>, project?: string): Promise<string> {
    const cells = join(project ?? (await this.service()), "cells");
    mkdirSync(cells, { recursive: true });
    const folder = mkdtempSync(`${cells}/`);
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
    return folder;
  }

  /** Installs npm packages in a separate project, and returns the folder of their executables. */
  async tool(packages: string): Promise<string> {
    return join(await this.project(`${this.#installTool} ${packages}`), "node_modules/.bin");
  }

  /** Installs a runtime and returns the folder of its binary. Throws `RuntimeMissing`. */
  async runtime(name: keyof typeof RUNTIMES): Promise<string> {
    const [wanted, bin] = RUNTIMES[name];
    const path = `node_modules/runtime/${bin}`;
    try {
      return join(
        await this.project(`${this.#installTool} runtime@npm:${wanted}`, `chmod +x ${path}/*`),
        path,
      );
    } catch (error) {
      if (!/EBADPLATFORM|E404/.test(String(error))) throw error;
      throw new RuntimeMissing(`${wanted} cannot be installed here`);
    }
  }

  /**
   * Starts the installed `coatcheck serve`, once per Redis URL, and returns its address. The server
   * exits with this process.
   */
  async authority(redisUrl?: string): Promise<string> {
    return await this.#once(`authority ${String(redisUrl)}`, async () => {
      const project = await this.service();
      const script = 'cd "$0" && exec node_modules/.bin/coatcheck serve';
      const child = startProcess("sh", ["-c", script, project], {
        env: { COATCHECK_LISTEN: "127.0.0.1:0", COATCHECK_REDIS_URL: redisUrl },
      });
      const [, address = ""] = await child.waitForLine(/listens on (\S+),/);
      // Only an authority without Redis prints the examples.
      if (redisUrl === undefined) await child.waitForLine(/ node_modules\/\.bin\/coatcheck serve$/);
      return address;
    });
  }

  async #once(key: string, make: () => Promise<string>): Promise<string> {
    const cached = this.#cache.get(key) ?? make();
    this.#cache.set(key, cached);
    return await cached;
  }
}

function installPeers(): string {
  const peers = ["node", ...Object.keys(readManifest(ROOT, "client").peerDependencies ?? {})];
  const wanted = Object.entries(developmentVersions(ROOT))
    .filter(([name]) => peers.includes(name.replace("@types/", "")))
    .map(([name, version]) => `${name}@${version}`);
  return `npm install ${wanted.join(" ")}`;
}
