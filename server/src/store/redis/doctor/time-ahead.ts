import type { Redis } from "ioredis";

import { PARTITION_COUNT } from "../../../session/partition.js";
import type { KeySpace } from "../scripts/keys.js";
import { primariesOf, type ScriptClient } from "../scripts/scripts.js";
import { type Finding, ok, warn } from "./finding.js";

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
