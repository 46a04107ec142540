import { systemRandomness } from "#client/base/random.ts";
import type { SessionClient, SessionClientOptions } from "@coatcheck/client";

import { eventually } from "../time/eventually.ts";
import { ManualClock } from "../time/manual-clock.ts";
import { createTestClient } from "./sdk.ts";

/**
 * An SDK client on a real network whose clock the test moves from Sync to Sync. A pause of the
 * machine therefore fails no Sync and expires no lease.
 */
export class SteppedSdk {
  /** The wall clock is ahead, because grpc-js compares deadlines with the real one. */
  readonly clock = new ManualClock(Date.now() + 600_000);
  readonly client: SessionClient;

  constructor(target: string, options: Partial<SessionClientOptions> = {}) {
    const randomness = { ...systemRandomness, fraction: () => 0.5 };
    this.client = createTestClient(target, { clock: this.clock, randomness, ...options });
  }

  get syncFailures(): number {
    return this.client.status().counters.syncFailures;
  }

  /** Waits for the first Sync and for the watch stream. */
  async start(): Promise<this> {
    await Promise.all([this.client.ready(), this.clock.advanceAsync(0)]);
    await eventually(() => this.client.status().isStreaming);
    return this;
  }

  /** Advances the clock until the client has sent its next Sync. */
  sendSync(): void {
    const { syncs } = this.client.status().counters;
    while (this.client.status().counters.syncs === syncs) this.clock.advanceToTimer();
  }

  /** Sends Syncs one after another, and waits until each has succeeded or failed. */
  async sync(count = 1): Promise<void> {
    for (let sent = 0; sent < count; sent += 1) {
      const failures = this.syncFailures;
      this.sendSync();
      await eventually(() => this.client.status().syncAgeMs === 0 || this.syncFailures > failures, {
        intervalMs: 1,
      });
    }
  }

  async close(): Promise<void> {
    await this.client.close();
  }
}

/** Sends Syncs until one instance has served `count` in a row, which a stream does. Returns it. */
export async function instanceOfSyncStream<Instance extends { stats(): { syncs: number } }>(
  sdk: SteppedSdk,
  instances: readonly Instance[],
  count = 5,
): Promise<Instance | undefined> {
  for (let attempt = 0; attempt < 3; attempt += 1) {
    const before = instances.map((instance) => instance.stats().syncs);
    await sdk.sync(count);
    const serving = instances.find((one, at) => one.stats().syncs - count === before[at]);
    if (serving !== undefined) return serving;
  }
  return undefined;
}
