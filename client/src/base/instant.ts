import type { Clock } from "./clock.js";

/**
 * A moment, on both clocks of this process.
 *
 * One clock is not enough. The monotonic clock of a suspended machine stands
 * still on some platforms (nodejs/node#47724), so a cache would wake up and
 * find everything as fresh as before; the wall clock may be stepped back. The
 * age is therefore the larger of the two, and a wall clock that went back
 * further than adjustments explain makes the instant worthless.
 */
export interface Instant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/** The greatest step back of the wall clock that does not make an instant worthless, in ms. */
const WALL_STEP_BACK_MAX_MS = 250;

/** Reads the present, on both clocks. */
export function instantOf(clock: Clock): Instant {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

/** An instant that is written over, so that a long-lived record keeps no new object alive. */
export type MovingInstant = { -readonly [Name in keyof Instant]: Instant[Name] };

/** Copies an instant. A spread would give the copy another shape, which slows `ageMs` for all. */
export function copyInstant({ monotonicMs, wallMs }: Instant): MovingInstant {
  return { monotonicMs, wallMs };
}

/** Writes one instant over another. */
export function moveInstant(moving: MovingInstant, to: Instant): void {
  moving.monotonicMs = to.monotonicMs;
  moving.wallMs = to.wallMs;
}

/** Computes the ms since `sentAt`: never too few, and infinite if they cannot be known. */
export function ageMs(sentAt: Instant, now: Instant): number {
  const wallElapsedMs = now.wallMs - sentAt.wallMs;
  if (wallElapsedMs < -WALL_STEP_BACK_MAX_MS) return Number.POSITIVE_INFINITY;
  return Math.max(now.monotonicMs - sentAt.monotonicMs, wallElapsedMs, 0);
}
