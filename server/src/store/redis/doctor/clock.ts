import type { Redis } from "ioredis";

import { PARTITION_COUNT } from "../../../session/partition.ts";
import type { KeySpace } from "../scripts/keys.ts";
import { primariesOf, type ScriptClient } from "../scripts/script-loader.ts";
import { type Finding, ok, refuse, warn } from "./finding.ts";
import type { NodeState } from "./node-state.ts";

/** Smaller differences can come from the delay between the doctor's own requests. */
const AHEAD_WARN_MS = 500;

/**
 * Checks whether the stored time is ahead of the Redis clock, which happens after the clock is set
 * back. Expired sessions stay expired, but reported timestamps are off.
 */
export async function inspectTimeAhead(client: ScriptClient, keys: KeySpace): Promise<Finding> {
  let latestMs = 0;
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    latestMs = Math.max(latestMs, Number(await client.hget(keys.head(partition), "now")));
  }
  const clocks = await Promise.all(primariesOf(client).map(clockMs));
  const aheadMs = Math.max(0, latestMs - Math.min(...clocks));
  return aheadMs > AHEAD_WARN_MS
    ? warn(
        "time",
        `the latest stored timestamp is ${Math.round(aheadMs)} ms ahead of the Redis clock, ` +
          "which was probably set back. Expired sessions stay expired, but reported times are " +
          "off until the clock catches up",
      )
    : ok("time", "the stored timestamps are not ahead of the Redis clock");
}

async function clockMs(node: Redis): Promise<number> {
  const [seconds, micros] = await node.time();
  return Number(seconds) * 1000 + Number(micros) / 1000;
}

const CLOCK_OFFSET_WARN_MS = 500;
/**
 * Above this offset, the generation in a client's position can look forged, and the client is
 * rejected.
 */
const CLOCK_OFFSET_REFUSE_MS = 3_600_000;

/** Checks the offset between the Redis node's clock and this machine's clock. */
export function checkClock({ offsetMs }: NodeState): Finding {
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
