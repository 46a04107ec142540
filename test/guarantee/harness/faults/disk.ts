import { readdirSync, readFileSync, rmSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { type Child, startProcess } from "../../../kit/process/child.ts";
import type { RedisServer } from "../../../kit/redis/start-redis.ts";
import type { SystemUnderTest } from "../deployment/deployment.ts";
import { type ActiveFault, type Fault, missingProgram } from "./fault.ts";

/** The time for a setting to take effect, or for strace to attach. */
const SETTLED_MS = 500;

/** The part of the append-only file that Redis currently writes to. */
function activeAofFile({ folder }: RedisServer): string {
  const files = join(folder, "appendonlydir");
  const written = readdirSync(files).filter((name) => name.includes(".incr."));
  return join(
    files,
    written.toSorted((a, b) => a.localeCompare(b, "en", { numeric: true })).at(-1) ?? "",
  );
}

/** Traces Redis's system calls on that file. */
function trace(server: RedisServer, options: readonly string[]): Child {
  const targetArgs = ["-f", "-p", String(server.pid), "-P", activeAofFile(server)];
  return startProcess("strace", [...targetArgs, ...options]);
}

/** Makes a system call on the append-only file fail. Restarts the primary if it exits. */
function failCalls({ redis }: SystemUnderTest, call: string, error: string): ActiveFault {
  const { primary } = redis;
  const hits = [{ name: "the disk of Redis", pid: primary.pid }];
  const injectArgs = ["-e", `trace=${call}`, "-e", `inject=${call}:error=${error}`];
  const tracer = trace(primary, ["-o", "/dev/null", ...injectArgs]);
  return {
    hits,
    hasHit: async () =>
      primary.hasEnded ||
      (await redis.admin.info("persistence")).includes("aof_last_write_status:err"),
    end: async () => {
      await tracer.kill("SIGTERM");
      if (primary.hasEnded) await primary.start();
    },
  };
}

/** Kills the primary and truncates its file to the last sync: the worst case of a power loss. */
async function losePower({ redis }: SystemUnderTest): Promise<ActiveFault> {
  const { primary } = redis;
  const hits = [{ name: "the Redis primary", pid: primary.pid }];
  const log = `${primary.folder}-calls`;
  const tracer = trace(primary, ["-o", log, "-e", "trace=write,fdatasync"]);
  await sleep(SETTLED_MS);
  await primary.kill();
  await tracer.exited;
  const calls = readFileSync(log, "utf8");
  rmSync(log);
  const unsynced = calls.slice(calls.lastIndexOf("fdatasync("));
  const written = [...unsynced.matchAll(/ write\(.* = (\d+)$/gm)].map(([, bytes]) => Number(bytes));
  const file = activeAofFile(primary);
  truncateSync(file, statSync(file).size - written.reduce((sum, bytes) => sum + bytes, 0));
  return {
    hits,
    hasHit: () => calls.includes("fdatasync("),
    end: async () => {
      await primary.start();
    },
  };
}

async function setFsync({ redis }: SystemUnderTest, when: "always" | "everysec"): Promise<void> {
  await redis.admin.config("SET", "appendfsync", when);
  await sleep(SETTLED_MS);
}

const STRACE_FAULTS: readonly Fault[] = [
  {
    name: "the disk of Redis full",
    rows: "J-18",
    begin: (system) => failCalls(system, "write", "ENOSPC"),
  },
  {
    name: "the disk of Redis broken",
    rows: "J-19",
    begin: async (system) => {
      await setFsync(system, "always");
      return failCalls(system, "fdatasync", "EIO");
    },
  },
  {
    name: "the power of Redis lost",
    rows: "J-20",
    begin: async (system) => {
      await setFsync(system, "always");
      return await losePower(system);
    },
  },
];

export const DISK_FAULTS: readonly Fault[] = STRACE_FAULTS.map((fault) => ({
  ...fault,
  skipReason: () => missingProgram("strace"),
}));
