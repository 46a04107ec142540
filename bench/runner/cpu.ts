import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";

/** Linux reports CPU times in hundredths of a second, whatever the kernel's own tick is. */
const TICK_US = 10_000;
/** The user times in proc_pid_stat(5). The system time follows each. */
const UTIME_FIELD = 14;
const CUTIME_FIELD = 16;

/** Process ids by the name that the report uses. The times of several under one name are added. */
export type Processes = Readonly<Record<string, number | readonly number[]>>;

/** Returns a function that reads each name's user and system CPU time since this call, in µs. */
export function startCpuCount(processes: Processes): () => Record<string, number> {
  const starts = Object.entries(processes).map(([name, pids]) => ({
    name,
    pids,
    us: usedUs(pids),
  }));
  return () => Object.fromEntries(starts.map(({ name, pids, us }) => [name, usedUs(pids) - us]));
}

function usedUs(pids: Processes[string]): number {
  if (typeof pids !== "number") return pids.reduce((sum, pid) => sum + usedUs(pid), 0);
  if (pids === process.pid) {
    const { user, system } = process.cpuUsage();
    return user + system;
  }
  if (process.platform !== "linux") {
    const time = execFileSync("ps", ["-o", "time=", "-p", String(pids)], { encoding: "utf8" });
    return time.split(":").reduce((seconds, part) => seconds * 60 + Number(part), 0) * 1e6;
  }
  return statUs(pids, UTIME_FIELD);
}

/** The CPU time of all children that have ended, in µs. Only Linux reports it. */
export function endedChildrenUs(): number | undefined {
  return process.platform === "linux" ? statUs(process.pid, CUTIME_FIELD) : undefined;
}

function statUs(pid: number, field: number): number {
  // The second field is the name, which may hold spaces.
  const fromThird = readFileSync(`/proc/${pid}/stat`, "utf8")
    .replace(/^.*\) /s, "")
    .split(" ");
  return (Number(fromThird[field - 3]) + Number(fromThird[field - 2])) * TICK_US;
}
