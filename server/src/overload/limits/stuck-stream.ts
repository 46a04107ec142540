import type { Clock } from "../../base/clock.js";
import { transportOf } from "../../transport/internals/http2-stream.js";
import { resetStream } from "./reset-stream.js";

// A client that is reading receives the status within one round trip.
const STATUS_GRACE_MS = 1000;

/** Resets a call's HTTP/2 stream if the client has not read the final status within a second. */
export function resetIfStuck(call: object, clock: Clock): void {
  const transport = transportOf(call);
  if (transport === undefined || transport.closed) {
    return;
  }
  const timer = clock.setTimer(STATUS_GRACE_MS, () => {
    if (!transport.closed) {
      resetStream(transport, clock);
    }
  });
  transport.once("close", () => {
    timer.cancel();
  });
}
