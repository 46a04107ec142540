// Runs the code blocks of docs/guide/production.md in one shell. Only ports and paths are changed.

import { spawn } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runInThisContext } from "node:vm";

import { createSessionClient, type SessionClient } from "@coatcheck/client";
import { Redis } from "ioredis";
import { expect, it, onTestFinished } from "vitest";

import { Child, ROOT } from "../../kit/process/child.js";
import { compiledEntry, compileTree } from "../../kit/process/compile.js";
import { freePort } from "../../kit/process/free-port.js";
import { onExit } from "../../kit/process/on-exit.js";
import { testFolder } from "../../kit/process/test-folder.js";
import { REDIS_PROGRAM } from "../../kit/redis/program.js";
import { eventually } from "../../kit/time/eventually.js";
import { readWithinBound } from "../../kit/time/within-bound.js";

const SENTINEL_PORTS = ["26379", "26380", "26381"];
const PORTS = ["7379", "7380", "7381", "7443", "7444", "7445", ...SENTINEL_PORTS];

/** If the Sentinels' first election splits, they hold the next one a minute later. */
const FAILOVER = { timeoutMs: 200_000, intervalMs: 250 };

/** Returns the page's code blocks with free ports, and the ports of the Sentinels. */
async function readPage(): Promise<{ blocks: string[]; sentinelPorts: number[] }> {
  const ports = new Map<string, number>();
  for (const port of PORTS) ports.set(port, await freePort());
  const healthPorts = [await freePort(), await freePort(), await freePort()];
  const page = readFileSync(`${ROOT}docs/guide/production.md`, "utf8")
    .replace("--voters", `$& --ports 7443,7444,7445 --redis-port 7379 --health-ports HEALTH`)
    .replaceAll(/\b\d{4,5}\b/g, (port) => String(ports.get(port) ?? port))
    .replace("HEALTH", healthPorts.join())
    .replaceAll("redis-server data", `"${REDIS_PROGRAM}" data`);
  return {
    blocks: [...page.matchAll(/^```\w+\n(.*?)^```/gms)].map(([, code = ""]) => code),
    sentinelPorts: SENTINEL_PORTS.map((port) => ports.get(port) ?? 0),
  };
}

/** Creates a project that has the server's package and its command. */
function createProject(): string {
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

/** Starts a shell. The function runs a block there, returns its output, and throws if it fails. */
function startShell(cwd: string): (block: string | undefined) => Promise<string> {
  const bash = spawn("bash", { cwd, detached: true });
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
  return async (block = "false") => {
    count += 1;
    const start = shell.stdout.length;
    bash.stdin.write(`failed=0\n${block}\necho "block ${count} failed=$failed"\n`);
    const [, failed] = await shell.waitForLine(new RegExp(`^block ${count} failed=(\\d)`));
    expect(failed, block + shell.stdout.slice(start) + shell.stderr).toBe("0");
    return shell.stdout.slice(start);
  };
}

/** Waits until a Sentinel knows both replicas and both other Sentinels. */
async function untilDiscovered(port: number, folder: string): Promise<void> {
  const file = join(folder, "production/secrets/redis-admin.password");
  const password = readFileSync(file, "utf8").trim();
  const sentinel = new Redis({ host: "127.0.0.1", port, username: "admin", password });
  sentinel.on("error", () => undefined);
  try {
    await eventually(async () => (await sentinel.info()).includes("slaves=2,sentinels=3"));
  } finally {
    sentinel.disconnect();
  }
}

/** Calls the function `connect` of the page's sessions.mjs. */
function connect(block: string, folder: string, name: string): SessionClient {
  const body = block
    .replaceAll(/^(import .*|export )/gm, "")
    .replaceAll("production/", `${folder}/production/`);
  const program = `(createSessionClient) => {${body}; return connect("${name}")}`;
  const create = runInThisContext(program) as (sdk: typeof createSessionClient) => SessionClient;
  const sessions = create(createSessionClient);
  onTestFinished(() => sessions.close());
  return sessions;
}

it("logs users in and out after losing a replica or the primary", async () => {
  const { blocks, sentinelPorts } = await readPage();
  const [init, configure, start, doctor, client = "", killReplica = "", killPrimary, retry, stop] =
    blocks;
  expect(blocks).toHaveLength(9);
  const folder = createProject();
  const run = startShell(folder);

  for (const block of [init, configure, start]) await run(block);
  await Promise.all(sentinelPorts.map((port) => untilDiscovered(port, folder)));
  await eventually(
    async () => (await run(doctor)).match(/^ok +(replicas|voters) /gm)?.length === 2,
  );

  const login = connect(client, folder, "login");
  const orders = connect(client, folder, "orders");
  async function expectKind(expected: string, token: string, staleUntilMs = 0): Promise<void> {
    const options = { expected, unavailable: /unavailable/, staleUntilMs };
    const kind = await readWithinBound(async () => (await orders.validate(token)).kind, options);
    expect(kind).toBe(expected);
  }
  /** Returns the time from which no cache may accept the token. */
  async function revoke(token: string): Promise<number> {
    const { effectiveWithinMs } = await eventually(() => login.revoke({ token }));
    return performance.now() + effectiveWithinMs;
  }
  const live = (await eventually(() => login.create({ subject: "bob" }))).token.reveal();
  const ended = (await eventually(() => login.create({ subject: "eve" }))).token.reveal();
  const endedAtMs = await revoke(ended);

  const [kill, ...commands] = killReplica.split("\n");
  await run(kill);
  await eventually(() => run(commands.join("\n")));
  await run(killPrimary);
  await eventually(() => run(retry), FAILOVER);

  await expectKind("valid", live);
  await expectKind("invalid", ended, endedAtMs);
  await expectKind("invalid", live, await revoke(live));
  await run(stop);
}, 300_000);
