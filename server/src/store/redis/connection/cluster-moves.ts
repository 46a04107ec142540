import { Cluster } from "ioredis";

import type { Clock } from "../../../base/clock.ts";
import type { ScriptClient } from "../scripts/script-loader.ts";

/*
 * Retries scripts while a Redis Cluster slot moves between nodes.
 *
 * During the move, Redis rejects a script whose keys are not all on one node (TRYAGAIN, ASK). After
 * the move, the old node rejects every script (MOVED). In both cases nothing was applied, because
 * the driver never resends a command by itself. The script is therefore safe to retry until
 * `RETRY_MS` has passed.
 *
 * An ASK redirection is not followed. A script on the target node would create keys that the
 * migration has yet to deliver, and one of the two copies would be lost.
 */

/**
 * No retry starts later than this, in ms. It is below the SDK's default deadline of one second, so
 * the caller still learns that nothing was applied. A caller with a longer deadline retries by
 * itself.
 */
const RETRY_MS = 800;

/** The shortest delay between two attempts, in ms. Moving one key takes about a millisecond. */
const DELAY_MIN_MS = 20;

/**
 * The longest delay between two attempts, in ms. Moving a slot takes seconds, during which many
 * calls may be retrying.
 */
const DELAY_MAX_MS = 80;

interface MoveOptions {
  readonly client: ScriptClient;
  readonly clock: Clock;
}

/** Paces the retries of scripts that Redis rejects because their slot is moving. */
export class ClusterMoves {
  readonly #options: MoveOptions;
  #refreshing: Promise<void> | undefined;

  constructor(options: MoveOptions) {
    this.#options = options;
  }

  /**
   * Returns the monotonic deadline for retries. Outside a cluster it is -Infinity, so nothing is
   * retried.
   */
  endsAtMs(): number {
    const { client, clock } = this.#options;
    return client instanceof Cluster ? clock.monotonicMs() + RETRY_MS : -Infinity;
  }

  /** Waits until the next attempt is due. Returns false if there is no time left for one. */
  async next(code: string | undefined, endsAtMs: number): Promise<boolean> {
    const leftMs = endsAtMs - this.#options.clock.monotonicMs();
    // Wait as long as the call has already taken, which gives an exponential backoff.
    const delayMs = Math.min(Math.max(RETRY_MS - leftMs, DELAY_MIN_MS), DELAY_MAX_MS);
    if (delayMs >= leftMs) {
      return false;
    }
    if (code !== "TRYAGAIN" && code !== "ASK") {
      this.#refreshing ??= this.#refresh().finally(() => {
        this.#refreshing = undefined;
      });
      await this.#refreshing;
    }
    await this.#wait(delayMs);
    return true;
  }

  /** Refreshes the driver's slot map, which also makes it connect to new nodes. */
  async #refresh(): Promise<void> {
    const { client } = this.#options;
    if (client instanceof Cluster) {
      await new Promise<void>((resolve) => {
        client.refreshSlotsCache(() => {
          resolve();
        });
      });
    }
  }

  async #wait(delayMs: number): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#options.clock.setTimer(delayMs, resolve);
    });
  }
}
