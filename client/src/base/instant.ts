import type { Clock } from "./clock.ts";

/**
 * A point in time on both the monotonic clock and the wall clock.
 *
 * Neither clock is enough by itself. On some platforms the monotonic clock stops while the machine
 * is suspended (nodejs/node#47724), so cache entries would still look fresh after a resume. The
 * wall clock can be set back. An age is therefore the larger of the two differences, and it is
 * infinite if the wall clock went back by more than a normal adjustment.
 */
export interface Instant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/**
 * The largest backward step of the wall clock that is tolerated, in ms. A larger one makes ages
 * infinite.
 */
const WALL_STEP_BACK_MAX_MS = 250;

/** Reads the current time on both clocks. */
export function instantOf(clock: Clock): Instant {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

/** Returns the instant whose age at `now` is `ms`. */
export function instantBefore(now: Instant, ms: number): Instant {
  return { monotonicMs: now.monotonicMs - ms, wallMs: now.wallMs - ms };
}

/** A mutable instant. Overwriting it avoids allocating a new object for a long-lived record. */
export type MutableInstant = { -readonly [Name in keyof Instant]: Instant[Name] };

/** Copies an instant. A spread would create another V8 object shape and slow down `ageMs`. */
export function copyInstant({ monotonicMs, wallMs }: Instant): MutableInstant {
  return { monotonicMs, wallMs };
}

export function overwriteInstant(moving: MutableInstant, to: Instant): void {
  moving.monotonicMs = to.monotonicMs;
  moving.wallMs = to.wallMs;
}

/** Returns an upper bound on the ms since `sentAt`, or Infinity if the wall clock jumped back. */
export function ageMs(sentAt: Instant, now: Instant): number {
  const wallElapsedMs = now.wallMs - sentAt.wallMs;
  if (wallElapsedMs < -WALL_STEP_BACK_MAX_MS) return Number.POSITIVE_INFINITY;
  return Math.max(now.monotonicMs - sentAt.monotonicMs, wallElapsedMs, 0);
}

/** Returns the time between two instants. Unlike `ageMs`, it ignores a wall clock that was set back. */
export function elapsedMs(from: Instant, to: Instant): number {
  return Math.max(to.monotonicMs - from.monotonicMs, to.wallMs - from.wallMs);
}
