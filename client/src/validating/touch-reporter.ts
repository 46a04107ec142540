import type { Clock, Timer } from "../base/clock.js";
import { toSessionAuthorityError } from "../base/errors.js";
import {
  ageMs,
  copyInstant,
  instantOf,
  moveInstant,
  type Instant,
  type MovingInstant,
} from "../base/instant.js";
import { retryAfterMsOf } from "../base/retry-after.js";
import type { Session } from "../base/session.js";
import { toHexDigest } from "../base/token.js";
import type { ValidationCache } from "../cache/validation-cache.js";
import type { SessionUse, Transport } from "../transport/transport.js";
import type { ValidationCounters } from "./validation-counters.js";

const USES_PER_CALL_MAX = 1_000;

/** The parts and bounds of the reporter. */
interface TouchReporterOptions {
  readonly transport: Transport;
  readonly cache: ValidationCache;
  readonly clock: Clock;
  readonly counters: ValidationCounters;
  readonly flushMs: number;
  readonly deadlineMs: number;
  /** The number of uses that may wait. The oldest beyond it is dropped, and may idle out early. */
  readonly usesMax: number;
}

/** The last use of a session that has not been reported yet. */
interface Use {
  readonly tenantId: string;
  readonly digest: string;
  readonly at: MovingInstant;
}

/**
 * Reports uses that were answered from memory, so that the idle timeout counts
 * them (S-17). It reports each session at most once an interval, with the time
 * since its last use: a duration, so that no clock is shared.
 */
export class TouchReporter {
  readonly #options: TouchReporterOptions;
  #waiting = new Map<string, Use>();
  #timer: Timer | undefined;
  /** The time on the monotonic clock before which nothing is reported, as the authority asked. */
  #notBeforeMs = Number.NEGATIVE_INFINITY;
  readonly #flushing = new Set<Promise<void>>();
  #isClosed = false;

  constructor(options: TouchReporterOptions) {
    this.#options = options;
  }

  /** Records a use. The session id is kept, so it must not share memory with a token. */
  record({ sessionId, tenantId }: Session, digest: string, at: Instant): void {
    if (this.#isClosed) return;
    const known = this.#waiting.get(sessionId);
    if (known?.digest === digest) {
      moveInstant(known.at, at);
      return;
    }
    this.#waiting.set(sessionId, { tenantId, digest, at: copyInstant(at) });
    this.#dropOldest();
    this.#timer ??= this.#options.clock.setTimer(this.#options.flushMs, () => {
      this.flushSoon();
    });
  }

  /**
   * Reports the uses that wait. Those of a failed report wait for the next one,
   * and so do those behind it: an authority that is away would otherwise hold
   * `close` for one deadline per thousand of them.
   */
  async flush(): Promise<void> {
    const flushing = this.#flushAll();
    this.#flushing.add(flushing);
    await flushing;
    this.#flushing.delete(flushing);
  }

  async #flushAll(): Promise<void> {
    this.#timer?.cancel();
    this.#timer = undefined;
    const waiting = [...this.#waiting];
    this.#waiting = new Map();
    for (let start = 0; start < waiting.length; start += USES_PER_CALL_MAX) {
      const uses = waiting.slice(start, start + USES_PER_CALL_MAX);
      if (!(await this.#report(uses))) {
        for (const [sessionId, use] of waiting.slice(start)) this.#keep(sessionId, use);
        return;
      }
    }
  }

  /** Reports at once, or after the pause that the authority asked for. */
  flushSoon(): void {
    const { clock } = this.#options;
    const leftMs = this.#notBeforeMs - clock.monotonicMs();
    if (leftMs > 0) {
      this.#timer?.cancel();
      this.#timer = clock.setTimer(leftMs, () => {
        this.flushSoon();
      });
      return;
    }
    this.flush().catch(() => {
      // Uses that could not be reported were kept; nothing else can fail.
    });
  }

  /**
   * Waits for the report on its way, reports the uses that wait, and nothing more after it. What
   * the authority did not take then is counted as dropped.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#flushing, this.flush()]);
  }

  /** Sends one report. Returns true if it arrived. */
  async #report(uses: readonly (readonly [string, Use])[]): Promise<boolean> {
    const { transport, clock, counters, deadlineMs } = this.#options;
    const now = instantOf(clock);
    const items = uses.map(([sessionId, use]): SessionUse => {
      const { tenantId } = use;
      const age = ageMs(use.at, now);
      // An age that cannot be known is reported as none: early by at most one interval.
      const idleForMs = Number.isFinite(age) ? age : 0;
      return { tenantId, sessionId, digest: toHexDigest(use.digest), idleForMs };
    });
    try {
      const outcomes = await transport.touch(items, { deadlineMs });
      counters.touchesReported += items.length;
      this.#dropEnded(items, outcomes);
      return true;
    } catch (thrown) {
      this.#notBeforeMs = clock.monotonicMs() + retryAfterMsOf(toSessionAuthorityError(thrown));
      return false;
    }
  }

  /** Drops the entries of the sessions for which the authority did not accept a use. */
  #dropEnded(items: readonly SessionUse[], outcomes: readonly string[]): void {
    for (const [index, { sessionId }] of items.entries()) {
      if (outcomes[index] !== "valid") this.#options.cache.drop(sessionId);
    }
  }

  #keep(sessionId: string, use: Use): void {
    if (this.#waiting.has(sessionId)) return;
    if (this.#isClosed) {
      this.#options.counters.touchesDropped += 1;
      return;
    }
    this.#waiting.set(sessionId, use);
    this.#dropOldest();
    this.#timer ??= this.#options.clock.setTimer(this.#options.flushMs, () => {
      this.flushSoon();
    });
  }

  #dropOldest(): void {
    if (this.#waiting.size <= this.#options.usesMax) return;
    for (const sessionId of this.#waiting.keys()) {
      this.#waiting.delete(sessionId);
      this.#options.counters.touchesDropped += 1;
      return;
    }
  }
}
