import type { GetStatsResponse } from "@coatcheck/proto";

import { systemClock, type Timer } from "../base/clock.ts";
import { ConsoleError } from "./failure.ts";
import type { Instances } from "./instances.ts";
import type { Counts, Sample } from "./page/api.ts";
import { dayRow } from "./rows.ts";

const SAMPLE_EVERY_MS = 5000;
/** One hour. */
const SAMPLES_MAX = 720;
const TENANTS_MAX = 4;

/**
 * Reads session counts. The authority keeps only daily statistics, so this class also samples the
 * number of active sessions, for the tenants that were requested last.
 */
export class SessionCounts {
  readonly #instances: Instances;
  /** By tenant, least recently requested first. The empty name stands for all tenants. */
  readonly #samples = new Map<string, Sample[]>();
  #timer: Timer | undefined;

  /** Starts to sample `tenant`. */
  constructor(instances: Instances, tenant: string) {
    this.#instances = instances;
    this.#samples.set(tenant, []);
    this.#scheduleSample(0);
  }

  async read(tenant: string, days: number): Promise<Counts> {
    const stats = await this.#stats(tenant, days);
    const samples = this.#samples.get(tenant) ?? [];
    this.#samples.delete(tenant);
    this.#samples.set(tenant, samples);
    for (const old of [...this.#samples.keys()].slice(0, -TENANTS_MAX)) this.#samples.delete(old);
    const now = sampleOf(stats);
    return {
      active: now.value,
      samples: [...samples, now],
      sampleEveryMs: SAMPLE_EVERY_MS,
      days: stats.days.map(dayRow),
    };
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #scheduleSample(delayMs: number): void {
    this.#timer = systemClock.setTimer(delayMs, () => {
      const scheduleNext = (): void => {
        if (this.#timer !== undefined) this.#scheduleSample(SAMPLE_EVERY_MS);
      };
      Promise.all([...this.#samples].map((entry) => this.#sample(...entry))).then(
        scheduleNext,
        scheduleNext,
      );
    });
  }

  async #sample(tenant: string, samples: Sample[]): Promise<void> {
    try {
      samples.push(sampleOf(await this.#stats(tenant, 1)));
      if (samples.length > SAMPLES_MAX) samples.shift();
    } catch (error) {
      // An outage leaves a hole in the chart. Repeating a denied call would fill the audit trail.
      if (error instanceof ConsoleError && error.failure.kind === "denied") {
        this.#samples.delete(tenant);
      }
    }
  }

  async #stats(tenantId: string, days: number): Promise<GetStatsResponse> {
    return await this.#instances.call("getStats", { tenantId, days });
  }
}

function sampleOf({ activeSessions }: GetStatsResponse): Sample {
  return { atMs: systemClock.wallMs(), value: Number(activeSessions) };
}
