import { type Finding, ok, refuse, warn } from "./finding.js";
import type { NodeState } from "./node-state.js";

const CLOCK_OFFSET_WARN_MS = 500;
/**
 * Above this offset, the generation in a client's position can look forged, and the client is
 * rejected.
 */
const CLOCK_OFFSET_REFUSE_MS = 3_600_000;

/** Checks the offset between the Redis node's clock and this machine's clock. */
export function judgeClock({ offsetMs }: NodeState): Finding {
  const distance = Math.abs(offsetMs);
  const direction = offsetMs < 0 ? "behind" : "ahead of";
  const detail = `the Redis clock is ${Math.round(distance)} ms ${direction} this machine's clock`;
  const fix = "Synchronize both clocks, for example with NTP";
  if (distance > CLOCK_OFFSET_REFUSE_MS) {
    return refuse(
      "clock",
      `${detail} (limit: ${CLOCK_OFFSET_REFUSE_MS} ms), so clients' log positions may be ` +
        `rejected as invalid. ${fix}`,
    );
  }
  return distance > CLOCK_OFFSET_WARN_MS
    ? warn(
        "clock",
        `${detail} (expected: at most ${CLOCK_OFFSET_WARN_MS} ms), and session deadlines ` +
          `follow the Redis clock. ${fix}`,
      )
    : ok("clock", detail);
}
