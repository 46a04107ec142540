import type { ServerHttp2Session, ServerHttp2Stream } from "node:http2";

/*
 * Until a client has acknowledged a lower stream limit, nghttp2 refuses the streams that exceed it,
 * and blames the client for each. Node destroys a connection after 1,000 such "invalid frames" in
 * its lifetime, and nghttp2 has a rate limit of its own. Both also stop clients that break the
 * protocol, so they stay in force, and the authority keeps its own refusals below them.
 *
 * Node reports no refusal. But clients number their streams consecutively, so the refused ones are
 * the gaps between the ids that do arrive.
 */

/**
 * The refusals that early reductions of the limit may cause on one connection. Twice as many are
 * still safe, because the latest reduction's gap shows only when the next stream arrives.
 */
const ALLOWANCE = 400;

/** Counts the streams of one connection that HTTP/2 has refused. */
export class RefusedStreams {
  #count = 0;
  #lastId = -1;
  /**
   * Only a gap that begins at or before this id counts. Clients also skip the ids of unsent calls.
   */
  #untilId = Infinity;

  constructor(session: ServerHttp2Session) {
    session.on("localSettings", () => {
      if (this.#untilId < Infinity || session.pendingSettingsAck) return;
      this.#untilId = session.state.lastProcStreamID ?? 0;
    });
    session.prependListener("stream", ({ id = 0 }: ServerHttp2Stream) => {
      if (this.#lastId <= this.#untilId) this.#count += (id - this.#lastId) / 2 - 1;
      this.#lastId = id;
      // A client that replaces cancelled calls has streams in transit even while it is at its limit.
      // A graceful close lets the open calls finish, and the client continues on a new connection.
      if (this.#count > 2 * ALLOWANCE) session.close();
    });
  }

  get remainingAllowance(): number {
    return Math.max(0, ALLOWANCE - this.#count);
  }

  /** Counts the gaps from now until the client has acknowledged the settings. */
  expect(): void {
    this.#untilId = Infinity;
  }
}
