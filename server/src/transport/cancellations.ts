import { constants, type ServerHttp2Session, type ServerHttp2Stream } from "node:http2";

import { systemClock } from "../base/clock.ts";

/*
 * Limits how fast a client may cancel calls, without failing its other calls.
 *
 * Under overload, many deadlines expire together, and the client's cancellations look like a rapid
 * reset attack (CVE-2023-44487). nghttp2 answers 1,000 of them with a connection error. This module
 * acts earlier, and closes the connection gracefully. An attacker can open no further stream on it
 * either, but open calls finish, and a gRPC client sends its next calls on a new connection.
 */

const BURST = 500;
const PER_SECOND = 33;

/** Options of `http2.createServer` that keep Node from acting before `limitCancellations`. */
export const CANCELLATION_OPTIONS = {
  // Node rejects a stream that replaces a cancelled one until it has freed the latter, and by default
  // destroys the connection after 100 in a row. A client that exceeds its limit never gets this far,
  // because nghttp2 stops it first.
  maxSessionRejectedStreams: 2 ** 32 - 1,
  // nghttp2 also counts the cancellations of calls that have already ended, which Node does not
  // report.
  streamResetBurst: 20 * BURST,
  streamResetRate: 10 * PER_SECOND,
};

/** Closes a connection gracefully once its client has cancelled too many calls too fast. */
export function limitCancellations(session: ServerHttp2Session): void {
  let left = BURST;
  let countedAtMs = systemClock.monotonicMs();
  // One function serves all streams, because a closure for each call would cost more.
  function onClose(this: ServerHttp2Stream): void {
    if (!this.aborted && this.rstCode === constants.NGHTTP2_NO_ERROR) return;
    const nowMs = systemClock.monotonicMs();
    left = Math.min(BURST, left + ((nowMs - countedAtMs) / 1000) * PER_SECOND) - 1;
    countedAtMs = nowMs;
    if (left < 0) session.close();
  }
  session.prependListener("stream", (stream: ServerHttp2Stream) => {
    if (stream.destroyed) onClose.call(stream);
    else stream.on("close", onClose);
  });
}
