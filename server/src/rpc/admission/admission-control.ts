import type { Caller } from "../../callers/caller.js";
import type { Authentication, IncomingCall } from "./authentication.js";
import { authorize } from "./authorization.js";
import type { ConnectionClaims } from "./connection-claims.js";
import type { Overload } from "./overload.js";
import { refuseUnreadable } from "./readable.js";
import { weigh } from "./weights.js";

/*
 * The order of what happens to a call before its handler runs. Each step lets the call
 * go on or throws the error that its caller is told.
 *
 * 1. Metadata: more bytes of it than a caller needs are refused as soon as they are there,
 *    whatever the method (metadata-limit.ts, calls/refuse-large-metadata.ts). From then on
 *    the call's bytes are counted (transport/transfers.ts).
 * 2. Readable: bytes that are no message of the method's type are refused (readable.ts).
 * 3. Identity: the caller is named by its certificate or its service key
 *    (authentication.ts), and the connection is one of its own from then on
 *    (transport/connections.ts).
 * 4. Rights: the caller's roles and tenants must allow this call (authorization.ts).
 * 5. Load: there must be room for one more call, of this class, of this caller and of its
 *    weight (overload.ts, weights.ts).
 * 6. Time: somebody must still wait for the answer (`CallContext.check`).
 *
 * Rates are no step: a handler applies them, once it knows the tenant, subject or session that
 * they count (rate-limits.ts).
 *
 * The steps that a call takes depend on its kind:
 *
 * - A unary call takes all six (calls/unary.ts).
 * - A stream takes 1 to 4 (calls/stream.ts), and 3 and 4 again whenever the configuration
 *   changes. The streams of each caller are counted by its handler (held-streams.ts).
 * - Health and reflection take 1 alone: they need no identity.
 * - Where clients have no certificates, 3 is also taken before the message is read, so
 *   that unauthenticated peers cannot fill the memory with half a message each, and a unary call for
 *   which there is no room is refused there too (calls/refuse-unauthenticated.ts).
 */

/** The dependencies of admission control. */
interface AdmissionParts {
  readonly authentication: Authentication;
  readonly connections: Pick<ConnectionClaims, "claim">;
  readonly overload: Overload;
}

/** Lets calls in, in the one order, or throws the error that they are refused with. */
export class AdmissionControl {
  readonly #authentication: Authentication;
  readonly #connections: AdmissionParts["connections"];
  readonly #overload: Overload;

  constructor({ authentication, connections, overload }: AdmissionParts) {
    this.#authentication = authentication;
    this.#connections = connections;
    this.#overload = overload;
  }

  /** Takes steps 2 to 4 and returns the caller. */
  admit(call: IncomingCall, request: unknown): Caller {
    refuseUnreadable(request);
    return this.readmit(call, request);
  }

  /** Takes step 3 alone. */
  identify(call: IncomingCall): Caller {
    const caller = this.#authentication.identify(call);
    this.#connections.claim(call, caller);
    return caller;
  }

  /** Takes steps 3 and 4: the rights of a caller that was admitted before may have changed. */
  readmit(call: IncomingCall, request: unknown): Caller {
    const caller = this.identify(call);
    authorize(caller, call.getPath(), request);
    return caller;
  }

  /**
   * Takes step 5 and returns the weight of the call. One that was let in is in flight until it
   * leaves.
   */
  enter(path: string, request: unknown, callerKey: string): number {
    const weight = weigh(path, request);
    this.#overload.enter(path, callerKey, weight);
    return weight;
  }

  /** Looks at step 5 for a call whose weight is not known yet, and lets nothing in. */
  requireCapacity(path: string, callerKey: string): void {
    this.#overload.requireCapacity(path, callerKey);
  }

  /** Ends what `enter` began. */
  leave(callerKey: string, weight: number): void {
    this.#overload.leave(callerKey, weight);
  }
}
