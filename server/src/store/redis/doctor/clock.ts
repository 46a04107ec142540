import { type Finding, ok, refuse, warn } from "./finding.js";
import type { NodeState } from "./node-state.js";

const CLOCK_OFFSET_WARN_MS = 500;
/** Beyond it a new generation looks made up, and clients are refused. */
const CLOCK_OFFSET_REFUSE_MS = 3_600_000;

/** Judges the distance between the node's clock and this machine's. */
export function judgeClock({ offsetMs }: NodeState): Finding {
  const detail = `${Math.round(offsetMs)} ms from this machine's`;
  const distance = Math.abs(offsetMs);
  if (distance > CLOCK_OFFSET_REFUSE_MS) {
    return refuse("clock", detail);
  }
  return distance > CLOCK_OFFSET_WARN_MS ? warn("clock", detail) : ok("clock", detail);
}
