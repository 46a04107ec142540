import { constants } from "node:http2";

import type { Clock } from "../../base/clock.ts";
import { type CallStream, http2StreamOf } from "../../transport/internals/grpc-call.ts";
import { destroyConnection } from "./connections.ts";

// A client that is reading receives the status within one round trip.
const STATUS_GRACE_MS = 1000;

/** Resets a call's HTTP/2 stream if the client has not read the final status within a second. */
export function resetIfStuck(call: object, clock: Clock): void {
  const stream = http2StreamOf(call);
  if (stream === undefined || stream.closed) {
    return;
  }
  const timer = clock.setTimer(STATUS_GRACE_MS, () => {
    if (!stream.closed) {
      resetStream(stream, clock);
    }
  });
  stream.once("close", () => {
    timer.cancel();
  });
}

/** The time allowed for sending a reset, in ms. Only a blocked connection can delay it. */
const RESET_MS = 1000;

/**
 * Resets a stream with the HTTP/2 code that gRPC maps to RESOURCE_EXHAUSTED. If even the reset
 * cannot be sent, the peer is not reading at all, and the connection is destroyed. Otherwise Node
 * would hold the memory until its pending socket writes completed.
 */
export function resetStream(stream: CallStream, clock: Clock): void {
  const { session } = stream;
  if (stream.destroyed || session === undefined) return;
  const timer = clock.setTimer(RESET_MS, () => {
    // After a stall of the event loop, timers run before Node has tried to send the reset.
    setImmediate(() => {
      if (!stream.destroyed) destroyConnection(session);
    });
  });
  stream.once("close", () => {
    timer.cancel();
  });
  if (!stream.closed) stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
}
