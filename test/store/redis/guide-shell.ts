// Runs the commands of the production guide in a shell, as a user does.

import { spawn } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ConnectionOptions } from "node:tls";

import { Redis } from "ioredis";
import { expect, onTestFinished } from "vitest";

import { Child, ROOT } from "../../kit/process/child.ts";
import { compiledEntry, compileTree } from "../../kit/process/compile.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { onExit } from "../../kit/process/on-exit.ts";
import { testFolder } from "../../kit/process/test-folder.ts";
import { REDIS_PROGRAM } from "../../kit/redis/program.ts";
import { eventually } from "../../kit/time/eventually.ts";

const SENTINEL_PORTS = ["26379", "26380", "26381"];
const PORTS = ["7379", "7380", "7381", "7443", "7444", "7445", ...SENTINEL_PORTS];

/** If the Sentinels' first election splits, they hold the next one a minute later. */
export const FAILOVER = { timeoutMs: 200_000, intervalMs: 250 };

/** Returns the page's code blocks with free ports, and the ports of the Sentinels. */
export async function readPage(
  path: string,
): Promise<{ blocks: string[]; sentinelPorts: number[] }> {
  const ports = new Map<string, number>();
  for (const port of PORTS) ports.set(port, await freePort());
  const healthPorts = [await freePort(), await freePort(), await freePort()];
  const page = readFileSync(ROOT + path, "utf8")
    .replace("--voters", `$& --ports 7443,7444,7445 --redis-port 7379 --health-ports HEALTH`)
    .replaceAll(
      /init \S+ --sentinel/g,
      `$& --ports 7443,7444,7445 --redis-ports 7379,7380,7381 --sentinel-ports ${SENTINEL_PORTS.join()} --health-ports HEALTH`,
    )
    .replaceAll(/\b\d{4,5}\b/g, (port) => String(ports.get(port) ?? port))
    .replaceAll("HEALTH", healthPorts.join())
    .replaceAll("redis-server data", `"${REDIS_PROGRAM}" data`);
  return {
    blocks: [...page.matchAll(/^```\w+\n(.*?)^```/gms)].map(([, code = ""]) => code),
    sentinelPorts: SENTINEL_PORTS.map((port) => ports.get(port) ?? 0),
  };
}

/** Creates a project that has the server's package and its command. */
export function createProject(): string {
  const folder = testFolder();
  const build = process.env["COATCHECK_TEST_BUILD"] ?? compileTree();
  const entry = compiledEntry(build, "server/src/cli/coatcheck.ts");
  for (const name of [".bin", "@coatcheck"]) {
    mkdirSync(join(folder, "node_modules", name), { recursive: true });
  }
  symlinkSync(`${ROOT}server`, join(folder, "node_modules/@coatcheck/server"));
  const script = `#!/bin/sh\nexec "${process.execPath}" "${entry}" "$@"\n`;
  writeFileSync(join(folder, "node_modules/.bin/coatcheck"), script, { mode: 0o755 });
  return folder;
}

export interface Shell {
  /** Runs a block, returns its output, and throws if it fails. */
  (block: string | undefined, timeoutMs?: number): Promise<string>;
  readonly pid: number;
  readonly kill: () => void;
}

/** Starts a shell, through a command such as `unshare` if there is one. */
export function startShell(cwd: string, wrapper: readonly string[] = []): Shell {
  const bash = spawn("env", [...wrapper, "bash"], { cwd, detached: true });
  const shell = new Child(bash, "the guide's shell");
  function killAll(): void {
    if (!shell.hasEnded) process.kill(-shell.pid, "SIGKILL");
  }
  const forget = onExit(killAll);
  onTestFinished(async () => {
    killAll();
    forget();
    await shell.exited;
  });
  bash.stdin.write("trap 'failed=1' ERR\n");
  let count = 0;
  async function run(block = "false", timeoutMs?: number): Promise<string> {
    count += 1;
    const start = shell.stdout.length;
    bash.stdin.write(`failed=0\n${block}\necho "block ${count} failed=$failed"\n`);
    const [, failed] = await shell.waitForLine(
      new RegExp(`^block ${count} failed=(\\d)`),
      timeoutMs,
    );
    expect(failed, block + shell.stdout.slice(start) + shell.stderr).toBe("0");
    return shell.stdout.slice(start);
  }
  return Object.assign(run, { pid: shell.pid, kill: killAll });
}

/** Waits until a Sentinel knows both replicas and both other Sentinels. */
export async function untilDiscovered(
  port: number,
  setup: string,
  { host = "127.0.0.1", tls }: { host?: string; tls?: ConnectionOptions } = {},
): Promise<void> {
  const file = join(setup, "secrets/redis-admin.password");
  const password = readFileSync(file, "utf8").trim();
  const sentinel = new Redis({ host, port, username: "admin", password, tls });
  sentinel.on("error", () => undefined);
  try {
    await eventually(async () => (await sentinel.info()).includes("slaves=2,sentinels=3"));
  } finally {
    sentinel.disconnect();
  }
}
