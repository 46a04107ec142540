import { RpcError } from "../../calls/status.ts";
import { type Caller, LOCAL_CALLER } from "../../configuration/callers/caller.ts";
import { http2StreamOf, isObject } from "../../transport/internals/grpc-call.ts";
import type { Connections } from "./connections.ts";

/** The retry delay for a rejected caller, in ms. One of its connections must close first. */
const RETRY_MS = 1000;

/** Attributes each connection to the first authenticated caller that uses it (S-40). */
export class ConnectionClaims {
  readonly #connections: Connections;
  readonly #max: number;

  /** `max` is the connection limit per caller, or 0 for no limit. */
  constructor(connections: Connections, max: number) {
    this.#connections = connections;
    this.#max = max;
  }

  /** Attributes a call's connection to its caller. Throws RATE_LIMITED if it has too many. */
  claim(call: object, caller: Caller): void {
    const session = http2StreamOf(call)?.session;
    if (!isObject(session)) return;
    // Without configured callers, the connection stays counted under its address.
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
