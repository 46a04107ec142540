import { setTimeout as sleep } from "node:timers/promises";

/** The time for which a busy machine may make a service unavailable. */
const UNAVAILABLE_MAX_MS = 30_000;

interface Expectation {
  readonly expected: string;
  /** Matches the results that mean "cannot tell". */
  readonly unavailable: RegExp;
  /** The time of the last change plus the staleness bound. */
  readonly staleUntilMs: number;
  readonly nowMs?: () => number;
}

/**
 * Repeats `read` while its result is unavailable or may still be stale, and returns the last result.
 * The clock is read before each attempt, so a stalled process cannot make a result count as late.
 */
export async function readWithinBound(
  read: () => string | Promise<string>,
  { expected, unavailable, staleUntilMs, nowMs = () => performance.now() }: Expectation,
): Promise<string> {
  const availableAtMs = nowMs() + UNAVAILABLE_MAX_MS;
  for (;;) {
    const startedAtMs = nowMs();
    const result = await read();
    const limitMs = unavailable.test(result) ? availableAtMs : staleUntilMs;
    if (result === expected || startedAtMs >= limitMs) return result;
    await sleep(20);
  }
}
