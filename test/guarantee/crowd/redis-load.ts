import { createHash } from "node:crypto";
import { connect, type Socket } from "node:net";
import { createInterface } from "node:readline";

import { POLL_MAX_MS } from "#server/authority/fixed-limits.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import {
  loadScript,
  SCRIPT_NAMES,
  type ScriptName,
} from "#server/store/redis/scripts/script-loader.ts";

import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { sharedMs } from "../../kit/services/service-fleet.ts";
import type { Finding } from "./findings.ts";

/** B-12, F-29: the largest factor by which the load on Redis may grow after a fault. */
const FACTOR_MAX = 3;

/**
 * The documented interval between the pulls of a partition that clients cause, in ms. It is not
 * imported, so that a shorter `syncPullSpacingMs` does not raise the limit.
 */
const PULL_SPACING_MS = 20;

/**
 * F-29: how often an instance may read a partition's log in one second, for any number of clients.
 * A retried Sync and a new stream each need a pull that starts after they arrive, and share it with
 * all others that wait. The instance also polls. The clients' position is older than a new
 * instance's ring buffer, so the Syncs that share a pull then share a read from that position.
 */
const LOG_READS_MAX = 2 * (1000 / PULL_SPACING_MS + 1000 / POLL_MAX_MS);

/** F-29: the extra reads must have ended in this many last seconds of the scenario. */
const END_SECONDS = 5;

const LOG_READ: ScriptName = "pull_revocations";

/** A line of MONITOR: Redis's time in seconds, the client or `lua`, and any script's digest. */
const MONITOR_LINE = /^\+(\d+)\.\d+ \[\d+ (\S+)\] "(?:evalsha\w*" ")?([^"]+)"/i;

/** The work of a script, or of a command outside scripts. */
interface Work {
  calls: number;
  /** The calls, and the commands inside them. */
  commands: number;
}

/** The work in one second, by the name of the script or command. */
type Second = Map<string, Work>;

/** Times by `sharedMs`: the usual load lasts until `untilMs`, and the peak follows `sinceMs`. */
interface Periods {
  readonly untilMs: number;
  readonly sinceMs: number;
}

/**
 * Counts Redis's commands with MONITOR, by second and by script. The seconds are those of Redis's
 * clock, so a delay in this process does not move commands between them.
 */
export class RedisLoad {
  readonly #socket: Socket;
  readonly #seconds = new Map<number, Second>();
  readonly #scripts = new Map(SCRIPT_NAMES.map((name) => [digestOf(name), name]));
  /** The latest call from a client. The commands from `lua` that follow belong to it. */
  #current: Work = { calls: 0, commands: 0 };
  #failure: Error | undefined;

  constructor(server: RedisServer) {
    const { hostname, port } = new URL(server.url);
    this.#socket = connect(Number(port), hostname).on("end", () => {
      this.#failure = new Error("Redis closed the connection of MONITOR");
    });
    this.#socket.write("MONITOR\r\n");
    createInterface(this.#socket)
      .on("error", (error: Error) => {
        this.#failure = error;
      })
      .on("line", (line) => {
        this.#count(line);
      });
  }

  /** Throws if commands may have been missed. */
  close(): void {
    this.#socket.destroy();
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** B-12: compares the busiest second after a fault with the mean before it. */
  findPeak(periods: Periods): Finding {
    const { before, after } = this.#split(periods);
    const baseline = mean(before.map(commandsOf));
    return compare("Redis commands", baseline, Math.max(...after.map(commandsOf)));
  }

  /**
   * F-29: checks the load after all instances have restarted. The reads of the log have their own
   * limit, because they depend on the number of instances and not on the usual load.
   */
  findRecovery(periods: Periods, instances: number): readonly Finding[] {
    const { before, after } = this.#split(periods);
    const usualReads = mean(before.map((second) => logReadsOf(second).calls));
    const peakReads = Math.max(...after.map((second) => logReadsOf(second).calls));
    const readsMax = instances * PARTITION_COUNT * LOG_READS_MAX;
    const baseline = mean(before.map(commandsOf));
    const usualReadCommands = mean(before.map((second) => logReadsOf(second).commands));
    const others = after.map((second) => commandsOf(second) - logReadsOf(second).commands);
    const [busiest = new Map<string, Work>()] = after.toSorted(
      (a, b) => commandsOf(b) - commandsOf(a),
    );
    const factor = (commandsOf(busiest) / baseline).toFixed(2);
    return [
      {
        name: "busiest second",
        value: `${factor} times the usual commands: ${formatLargest(busiest)}`,
        isWithin: undefined,
      },
      {
        name: "reads of the log",
        value:
          `${usualReads.toFixed(0)} a second before, ${String(peakReads)} in the busiest second ` +
          `after, at most ${String(readsMax)}`,
        // Instances always poll, so a count of 0 means that the script was not recognized.
        isWithin: peakReads > 0 && peakReads <= readsMax,
      },
      compare("without extra reads", baseline, usualReadCommands + Math.max(...others)),
      compare("at the end", baseline, Math.max(...after.slice(-END_SECONDS).map(commandsOf))),
    ];
  }

  #count(line: string): void {
    const [, time, client, name] = MONITOR_LINE.exec(line) ?? [];
    if (name === undefined) return;
    if (client !== "lua") {
      const second = this.#seconds.get(Number(time)) ?? new Map<string, Work>();
      const key = this.#scripts.get(name) ?? name.toUpperCase();
      this.#current = second.get(key) ?? { calls: 0, commands: 0 };
      this.#current.calls += 1;
      this.#seconds.set(Number(time), second.set(key, this.#current));
    }
    this.#current.commands += 1;
  }

  /** Returns the whole seconds of the usual load, and every second from `sinceMs` on. */
  #split({ untilMs, sinceMs }: Periods): Record<"before" | "after", readonly Second[]> {
    const all = [...this.#seconds];
    const before = all.slice(1).filter(([time]) => time < unixSecondOf(untilMs));
    const after = all.filter(([time]) => time >= unixSecondOf(sinceMs));
    if (before.length === 0 || after.length === 0) throw new Error("MONITOR reported too little");
    return { before: before.map(([, second]) => second), after: after.map(([, second]) => second) };
  }
}

function compare(name: string, baseline: number, peak: number): Finding {
  return {
    name,
    value:
      `${baseline.toFixed(0)} commands a second before, ${peak.toFixed(0)} in the busiest second ` +
      `after: ${(peak / baseline).toFixed(2)} times, at most ${String(FACTOR_MAX)}`,
    isWithin: peak <= FACTOR_MAX * baseline,
  };
}

/** Names the three scripts with the most commands. */
function formatLargest(second: Second): string {
  return [...second]
    .sort(([, a], [, b]) => b.commands - a.commands)
    .slice(0, 3)
    .map(([name, { commands }]) => `${String(commands)} in ${name}`)
    .join(", ");
}

function digestOf(name: ScriptName): string {
  return createHash("sha1").update(loadScript(name)).digest("hex");
}

function unixSecondOf(atMs: number): number {
  return Math.floor((Date.now() - sharedMs() + atMs) / 1000);
}

function logReadsOf(second: Second): Work {
  return second.get(LOG_READ) ?? { calls: 0, commands: 0 };
}

function commandsOf(second: Second): number {
  return [...second.values()].reduce((sum, { commands }) => sum + commands, 0);
}

function mean(numbers: readonly number[]): number {
  return numbers.reduce((sum, each) => sum + each, 0) / numbers.length;
}
