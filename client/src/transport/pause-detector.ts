/**
 * Notices that this process was frozen, as it is between requests on a function platform (P-31).
 * A firewall may have forgotten its connections meanwhile, and the authority may have closed them.
 *
 * A heartbeat records that the process is running. Each call checks too, because a request can
 * arrive before the overdue timers fire. Either clock may have stood still, so both are read.
 *
 * A step of the wall clock looks like a pause. That costs only new connections, because the calls
 * in flight complete on the old ones.
 */
import { realClock, type Timer } from "../base/clock.ts";
import { elapsedMs, type Instant, instantOf } from "../base/instant.ts";
import { backgroundClock } from "../tracing/background.ts";

const HEARTBEAT_MS = 2_000;
/** The shortest pause after which a keepalive ping can have timed out. */
const PAUSE_MIN_MS = 10_000;
/** A call that fails this long after its deadline was not timed by a running process. */
const LATE_MS = 250;

/** Fake timers neither see nor stop the heartbeat. */
const CLOCK = backgroundClock(realClock);

/** The fake timers of Jest and Vitest move the clocks without a pause. */
function isDateFaked(): boolean {
  return "clock" in Date;
}

/** Calls `onPause` once after each long pause. It starts with the first `check`. */
export class PauseDetector {
  readonly #onPause: (pausedMs: number) => void;
  #isOn: boolean;
  #runningAt: Instant | undefined;
  #heartbeat: Timer | undefined;

  constructor(isOn: boolean, onPause: (pausedMs: number) => void) {
    this.#isOn = isOn;
    this.#onPause = onPause;
  }

  check(): void {
    if (!this.#isOn) return;
    const now = isDateFaked() ? undefined : instantOf(CLOCK);
    const pausedMs = now === undefined ? 0 : elapsedMs(this.#runningAt ?? now, now);
    this.#runningAt = now;
    this.#heartbeat ??= CLOCK.setTimer(HEARTBEAT_MS, () => {
      this.#heartbeat = undefined;
      this.check();
    });
    if (pausedMs >= PAUSE_MIN_MS) this.#onPause(pausedMs);
  }

  /** Makes each of the methods check first. */
  guard<Methods extends object>(methods: Methods): Methods {
    for (const [name, method] of Object.entries(methods)) {
      Reflect.set(methods, name, (...args: unknown[]) => {
        this.check();
        return (method as (...args: unknown[]) => unknown)(...args);
      });
    }
    return methods;
  }

  /** Repeats a call once if a pause, even a short one, has used up its deadline. */
  async repeatIfLate<Result>(deadlineMs: number, call: () => Promise<Result>): Promise<Result> {
    const startedAt = instantOf(CLOCK);
    try {
      return await call();
    } catch (error) {
      const isLate = elapsedMs(startedAt, instantOf(CLOCK)) >= deadlineMs + LATE_MS;
      if (!this.#isOn || !isLate || isDateFaked()) throw error;
      this.check();
      return await call();
    }
  }

  close(): void {
    this.#isOn = false;
    this.#heartbeat?.cancel();
  }
}
