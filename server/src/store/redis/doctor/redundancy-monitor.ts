import type { Clock, Timer } from "../../../base/clock.ts";
import type { Log } from "../../../base/log.ts";
import { StateReporter } from "../../../base/state-reporter.ts";
import type { Redundancy } from "../../store-metrics.ts";
import { replyCode } from "../connection/redis-error.ts";
import type { SentinelCensus } from "../connection/sentinel-census.ts";
import {
  type CountedNodes,
  countReplicasInSync,
  describeShortage,
  type ReplicaCount,
} from "./redundancy.ts";
import { describeMissingSentinels } from "./sentinels.ts";

/** The interval between checks, in ms. */
const CHECK_MS = 5_000;

/** The interval after Redis has denied a command, in ms, because it logs every denial. */
const DENIED_MS = 60_000;

interface RedundancyMonitorOptions extends CountedNodes {
  readonly sentinels: { readonly census: SentinelCensus | undefined } | undefined;
  readonly clock: Clock;
  readonly log: Log;
}

/** Tracks the Redis replicas in sync and the Sentinels that answer, and logs each change. */
export class RedundancyMonitor {
  readonly #options: RedundancyMonitorOptions;
  readonly #replicaLog: ShortageLog;
  readonly #sentinelLog: ShortageLog;
  #counts: readonly ReplicaCount[] = [];
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(options: RedundancyMonitorOptions) {
    this.#options = options;
    this.#replicaLog = new ShortageLog(options, "Enough Redis replicas are in sync again");
    this.#sentinelLog = new ShortageLog(options, "Enough Sentinels answer again");
  }

  get redundancy(): Redundancy {
    const counts = this.#counts;
    const census = this.#options.sentinels?.census;
    return {
      replicasInSync:
        counts.length === 0 ? undefined : Math.min(...counts.map(({ inSync }) => inSync)),
      replicasMissing: this.#isConclusive
        ? counts.reduce((sum, { missing = 0 }) => sum + missing, 0)
        : undefined,
      sentinelsAnswering: census?.answering,
      sentinelsMissing: census?.missing,
    };
  }

  /** Checks now, and then regularly. It has its own timer, because an outage stalls the reaper. */
  start(): void {
    this.#check().catch(() => undefined);
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#replicaLog.stop();
    this.#sentinelLog.stop();
  }

  /** Never rejects. An inconclusive check logs neither a loss nor a recovery. */
  async #check(): Promise<void> {
    const { client, clock, sentinels } = this.#options;
    const census = sentinels?.census;
    if (census !== undefined) this.#sentinelLog.record(describeMissingSentinels(census));
    let isDenied: boolean;
    try {
      this.#counts = await countReplicasInSync(this.#options, census?.knownReplicas);
      isDenied = client.isCluster && this.#counts.some(({ missing }) => missing === undefined);
    } catch (error) {
      this.#counts = [];
      isDenied = replyCode(error) === "NOPERM";
    }
    if (this.#isConclusive) this.#replicaLog.record(describeShortages(this.#counts));
    if (this.#isStopped) return;
    this.#timer = clock.setTimer(isDenied ? DENIED_MS : CHECK_MS, () => {
      this.start();
    });
  }

  get #isConclusive(): boolean {
    return this.#counts.length > 0 && this.#counts.every(({ missing }) => missing !== undefined);
  }
}

function describeShortages(counts: readonly ReplicaCount[]): string | undefined {
  const shortages = counts.flatMap((count) => {
    const shortage = describeShortage(count);
    if (shortage === undefined) return [];
    return counts.length === 1 ? shortage : `${count.address}: ${shortage}`;
  });
  return shortages.length === 0 ? undefined : shortages.sort().join("; ");
}

/** Logs a state once two checks in a row have found it, so that a quick failover stays quiet. */
class ShortageLog {
  readonly #report: StateReporter;
  #previous: string | undefined;

  constructor({ clock, log }: RedundancyMonitorOptions, recovery: string) {
    this.#report = new StateReporter(clock, ({ problem, isFirst, isRepeat }) => {
      if (isRepeat) return;
      if (problem !== undefined) {
        log.warn({}, `Redis has lost redundancy. ${problem}. Run coatcheck doctor`);
      } else if (!isFirst) {
        log.info({}, recovery);
      }
    });
  }

  record(shortage: string | undefined): void {
    if (shortage === this.#previous) this.#report.record(shortage);
    this.#previous = shortage;
  }

  stop(): void {
    this.#report.stop();
  }
}
