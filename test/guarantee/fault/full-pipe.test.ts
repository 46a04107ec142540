// Processes whose output goes to a pipe or socket that nothing reads.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync, writeSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { describe, it, type TestContext } from "vitest";

import { SessionApi } from "../../kit/clients/session-api.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { type Child, startChild, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";

const AUTHORITY = "server/src/main.ts";
const COMMAND = "server/src/cli/coatcheck.ts";
const FLOOD_LINES = 20_000;

/**
 * Plays a library in the process. On SIGUSR2 it starts a child, which makes the shared descriptors
 * blocking, and then prints and causes a flood of log lines. On SIGALRM it throws.
 */
const LIBRARY = `data:text/javascript,${encodeURIComponent(`
  import { spawnSync } from "node:child_process";
  const { info, error } = console;
  process.on("SIGUSR2", () => {
    spawnSync("true", { stdio: "inherit" });
    info("printed");
    error("printed");
    process.emitWarning("warned");
    for (let line = 0; line < ${FLOOD_LINES}; line += 1) console.warn("warned");
  });
  process.on("SIGALRM", () => { throw new Error("bug"); });
`)}`;

/** A named pipe that is read only on request. */
function createPipe({ onTestFinished }: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-pipe-"));
  const path = join(folder, "pipe");
  execFileSync("mkfifo", [path]);
  let fd: number | undefined;
  let text = "";
  const pipe = {
    path,
    open() {
      fd = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
    },
    openFull() {
      pipe.open();
      untilBlocked(() => writeSync(fd ?? -1, "\n".repeat(4096)));
    },
    writer() {
      const writer = openSync(path, "w");
      onTestFinished(() => {
        closeSync(writer);
      });
      return writer;
    },
    /** Reads up to 64 KiB more, and returns all lines so far. */
    read() {
      const buffer = Buffer.alloc(65_536);
      try {
        text += buffer.toString("utf8", 0, readSync(fd ?? -1, buffer));
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
      }
      return text.match(/.+(?=\n)/g) ?? [];
    },
    close() {
      if (fd !== undefined) closeSync(fd);
      fd = undefined;
    },
  };
  onTestFinished(() => {
    pipe.close();
    rmSync(folder, { recursive: true });
  });
  return pipe;
}

async function unreadSocket({ onTestFinished }: TestContext, path: string) {
  const server = createServer({ pauseOnConnect: true }).listen(path);
  const socket = connect(path);
  const [peer] = (await once(server, "connection")) as [Socket];
  onTestFinished(() => {
    for (const end of [socket, peer]) end.destroy();
    server.close();
  });
  return socket;
}

function untilBlocked(write: () => void): void {
  try {
    for (;;) write();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
  }
}

async function listen() {
  return `127.0.0.1:${await freePort()}`;
}

/** Starts the authority or the edge, and waits until it is alive. */
async function start(
  { onTestFinished }: TestContext,
  kind: string,
  options: { output?: number | Socket; env?: Record<string, string> },
) {
  const [address, health, metrics] = [await listen(), await listen(), await listen()];
  const edge = ["edge", "server/edge/edge.yaml", "--target", "127.0.0.1:1", "--http", address];
  const child = startChild(kind === "edge" ? COMMAND : AUTHORITY, {
    output: options.output,
    nodeArgs: [`--import=${LIBRARY}`],
    args: kind === "edge" ? [...edge, "--health", health, "--metrics", metrics] : [],
    env: {
      ...{ COATCHECK_LISTEN: address, COATCHECK_HEALTH_LISTEN: health },
      ...{ COATCHECK_METRICS_LISTEN: metrics, ...options.env },
    },
  });
  onTestFinished(async () => {
    await child.kill();
  });
  async function metric(name: string) {
    const text = await (await get(metrics, "/metrics")).text();
    return Number(new RegExp(`^coatcheck_${name} (\\d+)$`, "m").exec(text)?.[1]);
  }
  async function isAlive() {
    return (await get(health, "/livez")).ok;
  }
  await eventually(async () => (await metric("log_lines_dropped_total")) >= 0 && (await isAlive()));
  async function flood() {
    const before = await metric("log_lines_dropped_total");
    process.kill(child.pid, "SIGUSR2");
    await eventually(async () => (await metric("log_lines_dropped_total")) > before);
  }
  return { child, address, metric, isAlive, flood };
}

async function get(address: string, path: string) {
  return await fetch(`http://${address}${path}`, { signal: AbortSignal.timeout(10_000) });
}

/** Reads slowly until the process has ended, and returns all lines. */
async function readToEnd(pipe: ReturnType<typeof createPipe>, child: Child) {
  await eventually(() => pipe.read().length >= 0 && child.hasEnded, { intervalMs: 100 });
  return pipe.read();
}

describe.concurrent.for(["authority", "edge"])("the %s", (kind) => {
  it("serves with a full pipe, and accounts for every line to a slow reader", async (context) => {
    const { expect } = context;
    const pipe = createPipe(context);
    pipe.openFull();
    const { child, flood, isAlive, metric } = await start(context, kind, { output: pipe.writer() });

    await flood();

    expect(await isAlive()).toBe(true);
    const dropped = await metric("log_lines_dropped_total");
    process.kill(child.pid, "SIGTERM");
    const lines = await readToEnd(pipe, child);
    expect(await child.exited).toMatchObject({ code: 0 });
    const written = lines.filter((line) => line.includes("a library wrote")).length;
    const gaps = lines.filter((line) => line.includes("log lines were dropped"));
    expect(gaps).toHaveLength(1);
    expect((JSON.parse(gaps[0] ?? "") as { dropped: number }).dropped).toBeGreaterThanOrEqual(
      dropped,
    );
    expect(written).toBeLessThan(FLOOD_LINES / 2);
    expect(written + dropped).toBeGreaterThanOrEqual(FLOOD_LINES);
    expect(lines.filter((line) => line === "printed")).toHaveLength(2);
    expect(lines.join()).toContain("listens");
  });

  it.for(["pipe", "socket"])("exits on SIGTERM if a %s is never read", async (name, context) => {
    const pipe = createPipe(context);
    pipe.openFull();
    const output = name === "pipe" ? pipe.writer() : await unreadSocket(context, `${pipe.path}.s`);
    const { child, flood } = await start(context, kind, { output });
    await flood();

    context.expect(await child.kill("SIGTERM")).toMatchObject({ code: 0 });
  });

  it("writes a fatal error although it is dropping lines", async (context) => {
    const pipe = createPipe(context);
    pipe.openFull();
    const { child, flood, isAlive } = await start(context, kind, { output: pipe.writer() });
    await flood();

    process.kill(child.pid, "SIGALRM");

    await eventually(async () => !(await isAlive().catch(() => false)));
    context.expect((await readToEnd(pipe, child)).join()).toContain("an error was not caught");
    context.expect(await child.exited).toMatchObject({ code: 1 });
  });

  it("serves after the reader has closed the pipe", async (context) => {
    const pipe = createPipe(context);
    pipe.open();
    const { child, flood, isAlive } = await start(context, kind, { output: pipe.writer() });
    pipe.close();

    await flood();

    context.expect(await isAlive()).toBe(true);
    context.expect(await child.kill("SIGTERM")).toMatchObject({ code: 0 });
  });
});

describe("with a full pipe", () => {
  it("an invalid setting is reported once the pipe is read", async (context) => {
    const pipe = createPipe(context);
    pipe.openFull();
    const started = `data:text/javascript,process.on("exit", () => process.send("exiting"))`;
    let isExiting = false;
    const child = startChild(AUTHORITY, {
      ...{ output: pipe.writer(), nodeArgs: [`--import=${started}`] },
      env: { COATCHECK_LISTEN: "no address" },
      onMessage: () => (isExiting = true),
    });
    await eventually(() => isExiting);

    context.expect((await readToEnd(pipe, child)).join()).toContain("COATCHECK_LISTEN");
    context.expect(await child.exited).toMatchObject({ code: 2 });
  });

  it("the probe keeps measuring, and prints its results later", async (context) => {
    const authority = await deployment.startAuthority();
    const pipe = createPipe(context);
    pipe.openFull();
    const metrics = await listen();
    const child = deployment.startChild(COMMAND, {
      output: pipe.writer(),
      args: [
        ...["--json", "probe", "--target", authority.address, "--metrics", metrics],
        ...["--instances", "1", "--interval", "100ms", "--keep-going"],
      ],
    });

    await eventually(async () => {
      const text = await (await get(metrics, "/metrics")).text();
      return /^coatcheck_probe_rounds_total\S* ([3-9]|\d\d+)$/m.test(text);
    });

    process.kill(child.pid, "SIGTERM");
    context.expect((await readToEnd(pipe, child)).length).toBeGreaterThanOrEqual(3);
  });
});

describe.concurrent("an audit file that is a pipe", () => {
  async function startAudited(context: TestContext, path: string) {
    const authority = await start(context, "authority", { env: { COATCHECK_AUDIT_FILE: path } });
    const api = new SessionApi(authority.address);
    context.onTestFinished(() => {
      api.close();
    });
    const { token } = await eventually(() => api.create());
    await api.revoke({ target: { $case: "token", value: token } });
    return authority;
  }

  it.for(["has no reader", "is full"])("exports nothing while it %s", async (state, context) => {
    const pipe = createPipe(context);
    if (state === "is full") pipe.openFull();
    const { child, metric } = await startAudited(context, pipe.path);

    await eventually(async () => (await metric("audit_export_failing")) === 1);

    context.expect(await metric("audit_exported_total")).toBe(0);
    context.expect(await child.kill("SIGTERM")).toMatchObject({ code: 0 });
  });

  it("reaches a reader that stops at the end of its input", async (context) => {
    const pipe = createPipe(context);
    const reader = startProcess("cat", [pipe.path]);
    context.onTestFinished(async () => {
      await reader.kill();
    });
    const { child } = await startAudited(context, pipe.path);

    await reader.waitForLine(/RevokeSession/);

    context.expect(reader.hasEnded).toBe(false);
    await child.kill("SIGTERM");
    context.expect(await reader.exited).toMatchObject({ code: 0 });
  });
});
