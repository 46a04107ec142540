import { readdirSync, readFileSync, rmSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { type Child, startProcess } from "../../../kit/process/child.js";
import type { RedisServer } from "../../../kit/redis/start-redis.js";
import type { Site } from "../deployment/deployment.js";
import { type Begun, type Fault, lackOf } from "./fault.js";

/** The time until a setting holds, or until a process is traced, in ms. */
const SETTLED_MS = 500;

/** The end of the append-only file of a Redis, which it writes to. */
function openFile({ folder }: RedisServer): string {
  const files = join(folder, "appendonlydir");
  const written = readdirSync(files).filter((name) => name.includes(".incr."));
  return join(
    files,
    written.toSorted((a, b) => a.localeCompare(b, "en", { numeric: true })).at(-1) ?? "",
  );
}

/** Traces what a Redis does to the end of its append-only file. */
function trace(server: RedisServer, options: readonly string[]): Child {
  const of = ["-f", "-p", String(server.pid), "-P", openFile(server)];
  return startProcess("strace", [...of, ...options]);
}

/** Has a system call on the file fail from now on. The primary is started again if it ends of that. */
function failCalls({ redis }: Site, call: string, error: string): Begun {
  const { primary } = redis;
  const hits = [{ name: "the disk of Redis", pid: primary.pid }];
  const fail = ["-e", `trace=${call}`, "-e", `inject=${call}:error=${error}`];
  const tracer = trace(primary, ["-o", "/dev/null", ...fail]);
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

/**
 * Kills the primary and takes from its file what it had not synced, which is what a loss of power
 * takes in the worst case.
 */
async function losePower({ redis }: Site): Promise<Begun> {
  const { primary } = redis;
  const hits = [{ name: "the primary of Redis", pid: primary.pid }];
  const log = `${primary.folder}-calls`;
  const tracer = trace(primary, ["-o", log, "-e", "trace=write,fdatasync"]);
  await sleep(SETTLED_MS);
  await primary.kill();
  await tracer.exited;
  const calls = readFileSync(log, "utf8");
  rmSync(log);
  const unsynced = calls.slice(calls.lastIndexOf("fdatasync("));
  const written = [...unsynced.matchAll(/ write\(.* = (\d+)$/gm)].map(([, bytes]) => Number(bytes));
  const file = openFile(primary);
  truncateSync(file, statSync(file).size - written.reduce((sum, bytes) => sum + bytes, 0));
  return {
    hits,
    hasHit: () => calls.includes("fdatasync("),
    end: async () => {
      await primary.start();
    },
  };
}

async function setFsync({ redis }: Site, when: "always" | "everysec"): Promise<void> {
  await redis.admin.config("SET", "appendfsync", when);
  await sleep(SETTLED_MS);
}

const OF_THE_DISK: readonly Fault[] = [
  {
    name: "the disk of Redis full",
    rows: "J-18",
    begin: (site) => failCalls(site, "write", "ENOSPC"),
  },
  {
    name: "the disk of Redis broken",
    rows: "J-19",
    begin: async (site) => {
      await setFsync(site, "always");
      return failCalls(site, "fdatasync", "EIO");
    },
  },
  {
    name: "the power of Redis lost",
    rows: "J-20",
    begin: async (site) => {
      await setFsync(site, "always");
      return await losePower(site);
    },
  },
];

/** Faults of the disk that Redis writes to. */
export const DISK_FAULTS: readonly Fault[] = OF_THE_DISK.map((fault) => ({
  ...fault,
  impossible: () => lackOf("strace"),
}));
