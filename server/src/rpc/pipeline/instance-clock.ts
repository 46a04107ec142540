import { CLOCK_METADATA_KEY, parseClockEntries } from "@coatcheck/proto/internal/write-deadlines";
import { Metadata, type ServerUnaryCall } from "@grpc/grpc-js";

import type { Clock } from "../../base/clock.ts";
import { randomBase62 } from "../../base/random.ts";

/*
 * A timeout counts from a request's arrival, so it misses the time spent on a stalled connection.
 * Clients therefore ask for readings of this process's monotonic clock, and state the deadlines of
 * their writes on that clock (P-139).
 */

const INSTANCE = randomBase62(6);

/** Makes the clocks of different instances about equal, without following later steps. */
const ORIGIN_MS = performance.timeOrigin;

type Call = Pick<ServerUnaryCall<unknown, unknown>, "metadata" | "sendMetadata">;

/** Sends a reading in the response headers, if the client has asked for one. */
export function sendClockReading(call: Call, clock: Clock): void {
  if (call.metadata.get(CLOCK_METADATA_KEY).length === 0) return;
  const headers = new Metadata();
  headers.set(CLOCK_METADATA_KEY, `${INSTANCE}=${Math.floor(ORIGIN_MS + clock.monotonicMs())}`);
  call.sendMetadata(headers);
}

/**
 * Returns the time that a call states, on the monotonic clock, or Infinity if it states none. If the
 * client has no reading of this instance, the latest time for another one stands in. A clock
 * difference can then cause a refusal, which the client repairs by sending the write again.
 */
export function statedTimeMs(call: Call): number {
  const times = parseClockEntries(call.metadata.get(CLOCK_METADATA_KEY)[0]);
  if (times.size === 0) return Infinity;
  return (times.get(INSTANCE) ?? Math.max(...times.values())) - ORIGIN_MS;
}
