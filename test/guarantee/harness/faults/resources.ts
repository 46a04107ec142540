import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import type { Child } from "../../../kit/process/child.js";
import { pick } from "../../../kit/random/seeded-random.js";
import { type Begun, type Fault, lackOf } from "./fault.js";

/** Of each span of time a starved process runs the first part and stands still for the rest, in ms. */
const RUNS_MS = 15;
const STANDS_MS = 85;

/** The time between two looks at the files of a process, in ms. */
const LOOK_MS = 20;

/** Lets a process run for a fraction of the time. */
function starve(name: string, { pid }: Child): Begun {
  const over = new AbortController();
  let stands = 0;
  const starving = (async () => {
    while (!over.signal.aborted) {
      process.kill(pid, "SIGSTOP");
      stands += 1;
      await sleep(STANDS_MS);
      process.kill(pid, "SIGCONT");
      await sleep(RUNS_MS);
    }
  })();
  return {
    hits: [{ name, pid }],
    hasHit: () => stands > 1,
    end: async () => {
      over.abort();
      await starving;
    },
  };
}

/** The numbers of the files that a process has open. */
function openFiles({ pid }: Child): readonly number[] {
  return readdirSync(`/proc/${String(pid)}/fd`).map(Number);
}

/** Sets the most files that a process may have open, and returns what it was. */
function limitFiles({ pid }: Child, most: number | undefined): void {
  const limit = most === undefined ? "1048576" : `${String(most)}:1048576`;
  spawnSync("prlimit", ["--pid", String(pid), `--nofile=${limit}`]);
}

/** Processes that run out of time or files. */
export const RESOURCE_FAULTS = [
  {
    name: "an authority without CPU",
    rows: "J-26",
    begin: (site, random) => {
      const { name, child } = pick(random, site.authorities);
      return starve(name, child);
    },
  },
  {
    name: "a service without CPU",
    rows: "J-26",
    begin: (site, random) => {
      const { name, child } = pick(random, site.services);
      return starve(name, child);
    },
  },
  {
    name: "an authority without files",
    rows: "J-27",
    impossible: () => lackOf("prlimit"),
    begin: (site, random) => {
      const authority = pick(random, site.authorities);
      const { name, child } = authority;
      const connections = site
        .linksTo(authority)
        .reduce((sum, { connectionCount }) => sum + connectionCount, 0);
      // Nobody keeps a connection, and only half of them can be taken again.
      const most = openFiles(child).length - Math.ceil(connections / 2);
      limitFiles(child, most);
      let isFull = false;
      const looking = setInterval(() => {
        isFull ||= openFiles(child).filter((file) => file < most).length === most;
      }, LOOK_MS);
      for (const link of site.callerLinks) link.resetAll();
      return {
        hits: [{ name, pid: child.pid }],
        hasHit: () => isFull,
        end: () => {
          clearInterval(looking);
          limitFiles(child, undefined);
        },
      };
    },
  },
] satisfies readonly Fault[];
