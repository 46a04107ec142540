import type { Child } from "../../../kit/process/child.js";
import { pick } from "../../../kit/random/seeded-random.js";
import type { SiteProcess } from "../deployment/restartable-process.js";
import { isStopped } from "./effects.js";
import type { Begun, Fault } from "./fault.js";

/** Stops a process (SIGSTOP) and lets it go on. */
function freeze(name: string, { pid }: Child): Begun {
  process.kill(pid, "SIGSTOP");
  return {
    hits: [{ name, pid }],
    hasHit: () => isStopped(pid),
    end: () => {
      process.kill(pid, "SIGCONT");
    },
  };
}

/** Kills a process (`kill -9`) and starts it again. */
async function kill(process: SiteProcess): Promise<Begun> {
  const { name, child } = process;
  await child.kill();
  return {
    hits: [{ name, pid: child.pid }],
    hasHit: () => child.hasEnded,
    end: async () => {
      await process.start();
    },
  };
}

/** Processes that stand still or die. */
export const PROCESS_FAULTS = [
  {
    name: "a service frozen",
    rows: "F-03, J-03",
    begin: (site, random) => {
      const { name, child } = pick(random, site.services);
      return freeze(name, child);
    },
  },
  {
    name: "a service killed",
    rows: "R9",
    begin: async (site, random) => await kill(pick(random, site.services)),
  },
  {
    name: "an authority frozen",
    rows: "F-02, J-02",
    begin: (site, random) => {
      const { name, child } = pick(random, site.authorities);
      return freeze(name, child);
    },
  },
  {
    name: "an authority killed",
    rows: "F-01, J-01",
    begin: async (site, random) => await kill(pick(random, site.authorities)),
  },
] satisfies readonly Fault[];
