// Runs each entry point as process 1 of a PID namespace, which needs CAP_SYS_ADMIN.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { createServer } from "node:net";

import { beforeAll, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { type Child, ROOT, startProcess } from "../../kit/process/child.ts";
import { compiledEntry, compileTree, WORKSPACES } from "../../kit/process/compile.ts";
import { listeningPort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";

const root = compileTree();
const MAIN = compiledEntry(root, "server/src/main.ts");
const COMMAND = compiledEntry(root, "server/src/cli/coatcheck.ts");
const HEALTH = compiledEntry(root, "server/src/cli/health.ts");
const UNSHARE = ["--pid", "--fork", "--kill-child", "setsid"];

/** Makes the first module that imports a large library wait forever. */
const STALLED_IMPORT = moduleUrl(`
  const stall = 'console.log("loading"); await new Promise(() => setInterval(() => {}, 1000));';
  process.getBuiltinModule("node:module").registerHooks({
    load(url, context, next) {
      const loaded = next(url, context);
      const source = String(loaded.source);
      return /from "(commander|pino)"/.test(source) ? { ...loaded, source: stall + source } : loaded;
    },
  });`);

beforeAll(() => {
  execFileSync("unshare", [...UNSHARE, "true"]);
});

describe.each([
  ["SIGINT", 130],
  ["SIGTERM", 143],
] as const)("%s to process 1", (signal, status) => {
  it.each([
    ["the authority", MAIN],
    ["the command line", COMMAND],
  ])("ends %s while it loads modules", async (_name, entry) => {
    const child = start([`--import=${STALLED_IMPORT}`, entry]);
    await child.waitForLine(/loading/);

    expect(await stop(child, signal)).toBe(status);
  });

  it.each([
    ["the authority", [MAIN]],
    ["serve", [COMMAND, "serve"]],
    ["doctor", [COMMAND, "doctor"]],
    ["watch", [COMMAND, "watch"]],
    ["stats", [COMMAND, "stats"]],
    ["the launcher", ["scripts/launch.mjs", "server/src/cli/coatcheck.ts", "watch"]],
  ])("ends %s while it waits for a server", async (_name, args) => {
    const { address, connected } = await silentServer();
    const env = { COATCHECK_TARGET: address, COATCHECK_REDIS_URL: `redis://${address}` };
    const child = start(args, env);
    await connected;

    expect(await stop(child, signal)).toBe(status);
  });

  it("ends the health check", async () => {
    const { address, connected } = await silentServer();
    const child = start([HEALTH, "liveness", address]);
    await connected;

    expect(await stop(child, signal)).toBe(status);
  });

  it("ends a command that blocks in a read", async () => {
    expect(await stop(await startBlockedCommand(), signal)).toBe(status);
  });

  it("ends a command at its prompt", async () => {
    const { address } = await deployment.startAuthority();
    const args = [COMMAND, `--target=${address}`, "subjects", "erase", "acme", "ada"];
    const child = start(args, {}, `<>${createPipe()}`);
    await eventually(() => child.stderr.includes("to confirm"));

    expect(await stop(child, signal)).toBe(status);
  });

  it("ends the launcher while it installs dependencies", async () => {
    const clone = deployment.folder();
    const manifests = [".", "tools", ...WORKSPACES].map((folder) => `${folder}/package.json`);
    for (const path of ["scripts", ...manifests]) {
      cpSync(ROOT + path, `${clone}/${path}`, { recursive: true });
    }
    const npm = `${clone}/npm.mjs`;
    writeFileSync(npm, 'console.log("downloading"); setInterval(() => {}, 1000);');
    const child = start([`${clone}/scripts/launch.mjs`, "main.ts"], { npm_execpath: npm }, "2>&1");
    await child.waitForLine(/downloading/);

    expect(await stop(child, signal)).toBe(status);
  });

  it.each([
    ["the authority", [MAIN]],
    ["the edge", [COMMAND, "edge", "server/edge/edge.yaml", "--http=127.0.0.1:0"]],
    ["the console", [COMMAND, "console"]],
  ])("shuts %s down gracefully, also if sent to the process group", async (_name, args) => {
    const { address } = await deployment.startAuthority();
    const child = start(args, { COATCHECK_TARGET: address });
    await child.waitForLine(/127\.0\.0\.1:\d+/);

    process.kill(-processOne(child), signal);

    expect(await child.exited).toMatchObject({ code: 0 });
  });

  it.each(["exitOnUnhandledSignals", "leaveProcessOne"])(
    "ends a clean-up that hangs, if it is repeated (%s)",
    async (prepare) => {
      const program = `${deployment.folder()}/program.mjs`;
      writeFileSync(
        program,
        `import { ${prepare} } from "${root}/server/dist/base/process-one.js";
      import { untilStopped } from "${root}/server/dist/cli/common/long-running.js";
      await ${prepare}();
      await untilStopped((stop) => new Promise(() => {
        stop.onabort = () => setTimeout(console.log, 1100, "debounced");
        setInterval(() => {}, 1000);
        console.log("working");
      }));`,
      );
      const child = start([program]);
      await child.waitForLine(/working/);
      process.kill(processOne(child), signal);
      await child.waitForLine(/debounced/);

      expect(await stop(child, signal)).toBe(status);
    },
  );
});

it("passes on a descriptor and the exit status", async () => {
  const file = `${deployment.folder()}/authority.env`;
  writeFileSync(file, "COATCHECK_REDIS_URL=http://127.0.0.1\n");

  const child = start([COMMAND, "doctor", "--env=/dev/fd/3"], {}, `3<${file}`);

  expect(await child.exited).toMatchObject({ code: 2 });
  expect(child.stderr).toContain("it must begin with redis://");
});

it.each([
  ["the authority", [MAIN]],
  ["serve", [COMMAND, "serve"]],
])("%s runs a preloaded agent only once", async (_name, args) => {
  const child = start([`--import=${moduleUrl('console.log("agent in " + process.pid)')}`, ...args]);
  await child.waitForLine(/127\.0\.0\.1:\d+/);

  expect(child.stdout.match(/agent in .*/g)).toEqual(["agent in 1"]);
});

it("forwards SIGHUP to a command, and opens no debugger", async () => {
  const child = await startBlockedCommand();

  process.kill(processOne(child), "SIGUSR1");

  expect(await stop(child, "SIGHUP")).toBe(129);
  expect(child.stderr).toBe("");
});

function start(args: readonly string[], env: NodeJS.ProcessEnv = {}, redirection = ""): Child {
  const command = ["sh", "-c", `exec "$0" "$@" ${redirection}`, process.execPath, ...args];
  return deployment.adopt(
    startProcess("unshare", [...UNSHARE, ...command], {
      env: { COATCHECK_LISTEN: "127.0.0.1:0", ...env },
    }),
  );
}

/** Returns the id that the namespace's process 1 has outside it. */
function processOne({ pid }: Child): number {
  return Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"), 10);
}

async function stop(child: Child, signal: NodeJS.Signals): Promise<number | null> {
  process.kill(processOne(child), signal);
  return (await child.exited).code;
}

async function startBlockedCommand(): Promise<Child> {
  const pipe = createPipe();
  // The tenant must not make this count as the command `edge`.
  const child = start([COMMAND, "console", "--tenant", "edge"], {
    COATCHECK_SERVICE_KEY_FILE: pipe,
  });
  // This waits until the command has opened the other end.
  deployment.use(await open(pipe, "w"));
  return child;
}

function createPipe(): string {
  const path = `${deployment.folder()}/pipe`;
  execFileSync("mkfifo", [path]);
  return path;
}

async function silentServer(): Promise<{ address: string; connected: Promise<unknown> }> {
  const server = createServer((socket) => socket.resume().on("error", () => undefined));
  await once(server.listen(0, "127.0.0.1"), "listening");
  deployment.defer(() => server.close());
  const address = `127.0.0.1:${listeningPort(server.address())}`;
  return { address, connected: once(server, "connection") };
}

function moduleUrl(code: string): string {
  return `data:text/javascript,${encodeURIComponent(code)}`;
}
