import { type Caller, LOCAL_CALLER } from "../../callers/caller.js";
import type { Connections } from "../../transport/connections.js";
import { isObject, transportOf } from "../wire/http2-stream.js";
import { RpcError } from "../wire/status.js";

/** The time after which a refused caller may try again, in ms: a connection has to end first. */
const RETRY_MS = 1000;

/** Says of each connection whose it is, once a known caller has called on it (S-40). */
export class ConnectionClaims {
  readonly #connections: Connections;
  readonly #max: number;

  /** `max` is the most of one caller; 0: any number. */
  constructor(connections: Connections, max: number) {
    this.#connections = connections;
    this.#max = max;
  }

  /** Claims the connection of a call. Throws RATE_LIMITED where its caller has as many as it may. */
  claim(call: object, caller: Caller): void {
    const session = transportOf(call)?.session;
    if (!isObject(session)) return;
    // A local caller is the address that the connection is counted under already.
    const owner = caller === LOCAL_CALLER ? undefined : `caller ${caller.name}`;
    if (!this.#connections.claim(session, owner)) {
      throw new RpcError(
        "RATE_LIMITED",
        "Too many connections from this caller: connections_per_caller_max allows " +
          `${this.#max}; retry on an existing connection or close one`,
        {
          metadata: { limit: "connections_per_caller_max", bound: String(this.#max) },
          retryAfterMs: RETRY_MS,
        },
      );
    }
  }
}
