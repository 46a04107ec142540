import { DRAIN_MS_MAX } from "#server/authority/fixed-limits.ts";

import type { Child } from "../../../kit/process/child.ts";
import { pick } from "../../../kit/random/seeded-random.ts";
import type { RestartableProcess } from "../deployment/restartable-process.ts";
import { isStopped } from "./effects.ts";
import type { ActiveFault, Fault } from "./fault.ts";

function freeze(name: string, { pid }: Child): ActiveFault {
  process.kill(pid, "SIGSTOP");
  return {
    hits: [{ name, pid }],
    hasHit: () => isStopped(pid),
    end: () => {
      process.kill(pid, "SIGCONT");
    },
  };
}

/** Sends SIGKILL, or SIGTERM if the process has `drainMs` to drain. */
async function kill(process: RestartableProcess, drainMs?: number): Promise<ActiveFault> {
  const { name, child } = process;
  await (drainMs === undefined ? child.kill() : process.terminate(drainMs));
  return {
    hits: [{ name, pid: child.pid }],
    hasHit: () => child.hasEnded,
    end: async () => {
      await process.start();
    },
  };
}

export const PROCESS_FAULTS = [
  {
    name: "a service frozen",
    rows: "F-03, J-03",
    begin: (system, random) => {
      const { name, child } = pick(random, system.services);
      return freeze(name, child);
    },
  },
  {
    name: "a service killed",
    rows: "R9",
    begin: async (system, random) => await kill(pick(random, system.services)),
  },
  {
    name: "an authority frozen",
    rows: "F-02, J-02",
    begin: (system, random) => {
      const { name, child } = pick(random, system.authorities);
      return freeze(name, child);
    },
  },
  {
    name: "an authority killed",
    rows: "F-01, J-01",
    begin: async (system, random) => await kill(pick(random, system.authorities)),
  },
  {
    name: "an authority drained",
    rows: "J-36",
    begin: async (system, random) => await kill(pick(random, system.authorities), DRAIN_MS_MAX),
  },
] satisfies readonly Fault[];
