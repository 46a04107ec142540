import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, delimiter, join } from "node:path";

import { onTestFinished } from "vitest";

import { type Child, ROOT, startProcess } from "../../kit/process/child.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** Starts Redis as the tests do, and prints the reply that redis-cli gets from it. */
const PROBE = `
import { execFileSync } from "node:child_process";
import { startRedis } from "./test/kit/redis/start-redis.ts";
const server = await startRedis();
process.stdout.write(execFileSync("redis-cli", ["-p", String(server.port), "ping"]));
await server.close();
`;

/** A copy of the working tree with nothing installed. It is removed after the current test. */
export class Clone {
  readonly folder = realpathSync(mkdtempSync(join(tmpdir(), "coatcheck-bare-")));
  readonly root = join(this.folder, "a clone");
  readonly #children: Child[] = [];

  constructor() {
    const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    for (const path of execFileSync("git", args, { cwd: ROOT, encoding: "utf8" }).split("\0")) {
      if (path !== "" && existsSync(ROOT + path)) cpSync(ROOT + path, this.path(path));
    }
    onTestFinished(async () => {
      await Promise.all(this.#children.map(async (child) => await child.kill("SIGTERM")));
      rmSync(this.folder, { recursive: true, force: true, maxRetries: 10 });
    });
  }

  path(path: string): string {
    return join(this.root, path);
  }

  /** Starts a shell command in the clone. */
  start(command: string, env: Environment = {}): Child {
    const child = startProcess("/bin/sh", ["-c", `cd "$0" && exec ${command}`, this.root], {
      env: {
        COATCHECK_TEST_REDIS_SERVER: undefined,
        COATCHECK_TEST_REDIS_URL: undefined,
        npm_lifecycle_script: undefined,
        ...env,
      },
    });
    this.#children.push(child);
    return child;
  }

  /** Runs a shell command in the clone, and throws if it fails. */
  async run(command: string, env: Environment = {}): Promise<Child> {
    const child = this.start(command, env);
    const { code } = await child.exited;
    if (code !== 0) throw new Error(`${command} failed:\n${child.stdout}\n${child.stderr}`);
    return child;
  }

  /** Returns an environment whose PATH has only Node, npm, sh and these programs. */
  machineWith(...programs: readonly string[]): Environment {
    const bin = mkdtempSync(join(this.folder, "bin-"));
    for (const program of [process.execPath, "npm", "sh", ...programs]) {
      symlinkSync(locate(program), join(bin, basename(program)));
    }
    return { PATH: bin };
  }

  /** Returns a command that uses Redis and prints PONG. It borrows this repository's packages. */
  prepareProbe(): string {
    symlinkSync(`${ROOT}node_modules`, this.path("node_modules"));
    writeFileSync(this.path("probe.ts"), PROBE);
    return "node scripts/launch.mjs --redis probe.ts";
  }

  /** Creates an empty directory outside the clone. */
  createFolder(name: string): string {
    mkdirSync(join(this.folder, name));
    return join(this.folder, name);
  }
}

function locate(program: string): string {
  const folders = program.startsWith("/") ? [""] : (process.env["PATH"] ?? "").split(delimiter);
  const path = folders.map((folder) => join(folder, program)).find((each) => existsSync(each));
  if (path === undefined) throw new Error(`This test needs ${program} on the PATH`);
  return path;
}
