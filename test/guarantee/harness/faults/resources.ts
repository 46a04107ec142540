import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import type { Child } from "../../../kit/process/child.ts";
import { pick } from "../../../kit/random/seeded-random.ts";
import { L_MS } from "../deployment/deployment.ts";
import { type ActiveFault, type Fault, missingProgram } from "./fault.ts";

/** A starved process alternates between running and being paused. */
const RUN_MS = 15;
const PAUSE_MS = 85;

const POLL_MS = 20;

function starve(name: string, { pid }: Child): ActiveFault {
  const stop = new AbortController();
  let pauses = 0;
  const starving = (async () => {
    while (!stop.signal.aborted) {
      process.kill(pid, "SIGSTOP");
      pauses += 1;
      await sleep(PAUSE_MS);
      process.kill(pid, "SIGCONT");
      await sleep(RUN_MS);
    }
  })();
  return {
    hits: [{ name, pid }],
    hasHit: () => pauses > 1,
    end: async () => {
      stop.abort();
      await starving;
    },
  };
}

function openFiles({ pid }: Child): readonly number[] {
  return readdirSync(`/proc/${String(pid)}/fd`).map(Number);
}

/** Sets a process's file descriptor limit; undefined lifts it. */
function limitFiles({ pid }: Child, maxFiles: number | undefined): void {
  const limit = maxFiles === undefined ? "1048576" : `${String(maxFiles)}:1048576`;
  spawnSync("prlimit", ["--pid", String(pid), `--nofile=${limit}`]);
}

export const RESOURCE_FAULTS = [
  {
    name: "an authority without CPU",
    rows: "J-26",
    begin: (system, random) => {
      const { name, child } = pick(random, system.authorities);
      return starve(name, child);
    },
  },
  {
    name: "a service without CPU",
    rows: "J-26",
    begin: (system, random) => {
      const { name, child } = pick(random, system.services);
      return starve(name, child);
    },
  },
  {
    name: "an authority without files",
    rows: "J-27",
    skipReason: () => missingProgram("prlimit"),
    begin: (system, random) => {
      const authority = pick(random, system.authorities);
      const { name, child } = authority;
      const links = system.linksTo(authority);
      const connections = links.reduce((sum, { connectionCount }) => sum + connectionCount, 0);
      // All connections are reset below, and the limit lets only half of them reconnect.
      let maxFiles = openFiles(child).length - Math.ceil(connections / 2);
      limitFiles(child, maxFiles);
      let isFull = false;
      const reconnectedMs = performance.now() + L_MS;
      const pollTimer = setInterval(() => {
        if (isFull) return;
        const used = openFiles(child).filter((file) => file < maxFiles).length;
        isFull = used === maxFiles;
        if (isFull || performance.now() < reconnectedMs) return;
        // Clients may have moved to another instance. Leave no file free, and make them dial again.
        maxFiles = used;
        limitFiles(child, maxFiles);
        for (const link of system.callerLinks) if (!links.includes(link)) link.resetAll();
      }, POLL_MS);
      for (const link of system.callerLinks) link.resetAll();
      return {
        hits: [{ name, pid: child.pid }],
        hasHit: () => isFull,
        end: () => {
          clearInterval(pollTimer);
          limitFiles(child, undefined);
        },
      };
    },
  },
] satisfies readonly Fault[];
