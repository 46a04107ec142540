import { Redis } from "ioredis";

import type { RedisServer } from "../../kit/redis/start-redis.js";
import { sharedMs } from "../../kit/services/service-fleet.js";
import type { Finding } from "./findings.js";

const WINDOW_MS = 1_000;
/** B-12: the largest factor by which the load on Redis may grow after a fault. */
const FACTOR_MAX = 3;

/** The command rate over about one second, including commands inside scripts. */
interface Window {
  readonly toMs: number;
  readonly perSecond: number;
}

/** Samples Redis's command rate from INFO commandstats. */
export class RedisLoad {
  readonly #redis: Redis;
  readonly #windows: Window[] = [];
  readonly #timer: NodeJS.Timeout;
  #last: { readonly atMs: number; readonly commands: number } | undefined;

  constructor(server: RedisServer) {
    this.#redis = new Redis(server.url);
    this.#timer = setInterval(() => {
      this.#sample().catch(() => undefined);
    }, WINDOW_MS);
  }

  close(): void {
    clearInterval(this.#timer);
    this.#redis.disconnect();
  }

  /** Compares the busiest second after `sinceMs` with the mean of those up to `untilMs`. */
  findPeak({ untilMs, sinceMs }: { untilMs: number; sinceMs: number }): Finding {
    const before = this.#windows.filter(({ toMs }) => toMs <= untilMs);
    const after = this.#windows.filter(({ toMs }) => toMs > sinceMs);
    const baseline = before.reduce((sum, { perSecond }) => sum + perSecond, 0) / before.length;
    const peak = Math.max(...after.map(({ perSecond }) => perSecond));
    return {
      name: "Redis commands",
      value:
        `${baseline.toFixed(0)} a second before, ${peak.toFixed(0)} in the busiest second after: ` +
        `${(peak / baseline).toFixed(2)} times, at most ${String(FACTOR_MAX)}`,
      isWithin: peak <= FACTOR_MAX * baseline,
    };
  }

  async #sample(): Promise<void> {
    const stats = await this.#redis.info("commandstats");
    const toMs = sharedMs();
    const calls = [...stats.matchAll(/^cmdstat_(?!info)[^:]+:calls=(\d+)/gm)];
    const commands = calls.reduce((sum, [, count]) => sum + Number(count), 0);
    if (this.#last !== undefined) {
      const { atMs: fromMs, commands: earlier } = this.#last;
      const perSecond = ((commands - earlier) / (toMs - fromMs)) * 1000;
      this.#windows.push({ toMs, perSecond });
    }
    this.#last = { atMs: toMs, commands };
  }
}
