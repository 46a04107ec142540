import { formatDuration } from "../../../base/duration.ts";
import type { Log } from "../../../base/log.ts";

/** A smaller difference is not reported. */
const JUMP_MIN_MS = 5_000;

/** The most by which two working clocks drift apart. */
const DRIFT = 1e-3;

/** A reading of Redis's clock, between two readings of this process's monotonic clock. */
export interface ClockReading {
  readonly clockMs: number;
  readonly sentAtMs: number;
  readonly receivedAtMs: number;
}

/** Logs a warning if Redis's clock jumped between two readings. A slow reply is no jump. */
export function reportClockJump(log: Log, before: ClockReading, after: ClockReading): void {
  const passedMs = after.clockMs - before.clockMs;
  const forwardMs = passedMs - (after.receivedAtMs - before.sentAtMs) * (1 + DRIFT);
  const backMs = (after.sentAtMs - before.receivedAtMs) * (1 - DRIFT) - passedMs;
  const jumpMs = Math.round(Math.max(forwardMs, backMs) / 1_000) * 1_000;
  if (jumpMs < JUMP_MIN_MS) return;
  const [from, to] = [before, after].map(({ clockMs }) => new Date(clockMs).toISOString());
  const effect =
    forwardMs > 0
      ? "Sessions, audit entries and revocation events expire that much too early"
      : "Reported times stay ahead of it until it catches up";
  log.warn(
    { from, to },
    `The Redis clock jumped ${forwardMs > 0 ? "forward" : "back"} by ${formatDuration(jumpMs)}. ` +
      `${effect}. Check the time on the Redis host`,
  );
}
