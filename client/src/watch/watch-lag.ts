import type { Clock, Timer } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { ExpiredEvent, WatchEvent } from "./watch-event.ts";

const WARNING_LAG_MS = 30_000;
const CHECK_INTERVAL_MS = 5_000;

/** Measures how far the consumers of a client's watches are behind, and warns of a long lag. */
export class WatchLag {
  readonly #context: { readonly clock: Clock; readonly logger?: Logger | undefined };
  readonly #busy = new Map<
    object,
    { sinceMs: number; unhandled: () => (WatchEvent | ExpiredEvent)[] }
  >();
  #timer: Timer | undefined;
  #isLate = false;

  constructor(clock: Clock, logger: Logger | undefined) {
    this.#context = { clock, logger };
  }

  onBusy(watcher: object, unhandled: () => (WatchEvent | ExpiredEvent)[]): void {
    this.#busy.set(watcher, { sinceMs: this.#context.clock.monotonicMs(), unhandled });
    this.#timer ??= this.#context.clock.setTimer(CHECK_INTERVAL_MS, this.#check);
  }

  onIdle(watcher: object): void {
    this.#busy.delete(watcher);
  }

  /** Uses the events' own times, because a backlog waits in the log and not in the buffer. */
  readMs(): number {
    // eslint-disable-next-line no-restricted-syntax -- only reported, and no lease depends on it
    const nowMs = this.#context.clock.wallMs();
    let lagMs = 0;
    for (const { sinceMs, unhandled } of this.#busy.values()) {
      const agesMs = unhandled().map((event) => nowMs - (timeOf(event) ?? nowMs));
      lagMs = Math.max(lagMs, this.#context.clock.monotonicMs() - sinceMs, ...agesMs);
    }
    return lagMs;
  }

  readonly #check = (): void => {
    const { clock, logger } = this.#context;
    const lagMs = Math.round(this.readMs());
    const isLate = lagMs >= WARNING_LAG_MS;
    if (isLate && !this.#isLate) logger?.warn("a watch handler is stuck or behind", { lagMs });
    this.#isLate = isLate;
    this.#timer = this.#busy.size > 0 ? clock.setTimer(CHECK_INTERVAL_MS, this.#check) : undefined;
  };
}

function timeOf(event: WatchEvent | ExpiredEvent): number | undefined {
  if (event.kind === "expired") return event.recordedAtMs;
  return "revokedAtMs" in event ? event.revokedAtMs : undefined;
}
