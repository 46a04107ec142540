import {
  type CreateSessionRequest,
  RevocationServiceService,
  SessionServiceService,
  type UpdateSessionRequest,
} from "@coatcheck/proto";

import type { Caller } from "../../configuration/callers/caller.ts";
import type { ConnectionClaims } from "../../overload/limits/connection-claims.ts";
import { isLeaseWrite } from "../../overload/limits/lease-write.ts";
import type { LoadShedder } from "../../overload/shedding/load-shedder.ts";
import { callWeight } from "../../overload/shedding/weights.ts";
import type { Authentication, IncomingCall } from "../auth/authentication.ts";
import { authorize } from "../auth/authorization.ts";
import { refuseUndecodable } from "../validation/decode-errors.ts";

/*
 * The checks that a call passes before its handler runs, in order. Each one either lets the call
 * continue or throws the error that the caller receives.
 *
 * 1. Metadata size: oversized metadata is rejected as soon as it arrives, for every method
 *    (metadata-limit.ts, refuse-early.ts). From then on the call's bytes are counted
 *    (transfers.ts).
 * 2. Decoding: a request that cannot be decoded is rejected (decode-errors.ts).
 * 3. Authentication: the certificate or service key identifies the caller (authentication.ts), and
 *    the connection counts towards that caller from then on (connection-claims.ts).
 * 4. Authorization: the caller's roles and tenants must allow the call (authorization.ts).
 * 5. Load: there must be capacity for the call, given its shedding class, its caller and its weight
 *    (load-shedder.ts, weights.ts).
 * 6. Deadline: the call must not be cancelled or expired (`AdmittedCall.check`).
 *
 * Rate limits are not in this list. A handler applies them once it knows the tenant, subject or
 * session to count (rate-limits.ts).
 *
 * The steps depend on the kind of call:
 *
 * - A unary call passes all six (unary.ts).
 * - An item stream passes 1, 3 and 4, and each of its items 2 and 4 to 6 (stream-items.ts).
 * - A watch stream passes 1 to 4 (server-stream.ts), and 3 and 4 again whenever the configuration
 *   changes. Its handler counts the streams of each caller (peer-stream-limit.ts).
 * - Health and reflection pass only 1, because they need no authentication.
 * - Without client certificates, step 3 also runs before the message is read, so that
 *   unauthenticated peers cannot fill memory with incomplete messages. A unary call for which there
 *   is no capacity is rejected at that point too (refuse-unauthenticated.ts).
 */

interface AdmissionContext {
  readonly authentication: Authentication;
  readonly connections: Pick<ConnectionClaims, "claim">;
  readonly shedder: LoadShedder;
}

/** Runs the admission checks in a fixed order and throws if a call must be rejected. */
export class AdmissionControl {
  readonly shedder: LoadShedder;
  readonly #authentication: Authentication;
  readonly #callerConnections: AdmissionContext["connections"];

  constructor({ authentication, connections, shedder }: AdmissionContext) {
    this.#authentication = authentication;
    this.#callerConnections = connections;
    this.shedder = shedder;
  }

  /** Rejects an undecodable request, then authenticates, authorizes and returns the caller. */
  admit(call: IncomingCall, request: unknown): Caller {
    refuseUndecodable(request);
    return this.authorizeCall(call, request);
  }

  /** Authenticates the caller and attributes the connection to it. */
  identifyCaller(call: IncomingCall): Caller {
    const caller = this.#authentication.identify(call);
    this.#callerConnections.claim(call, caller);
    return caller;
  }

  /** Authenticates and authorizes a call. Open streams repeat this after a configuration change. */
  authorizeCall(call: IncomingCall, request: unknown): Caller {
    const caller = this.identifyCaller(call);
    authorize(caller, call.getPath(), request);
    return caller;
  }

  /** Checks the load and returns the call's weight, which counts until `shedder.leave`. */
  acquireCapacity(methodPath: string, request: unknown, callerKey: string): number {
    const weight = callWeight(methodPath, request);
    const isUpdate = methodPath === SessionServiceService.updateSession.path;
    // A refresher's lease is as urgent as a cache's, which a Sync renews.
    const isLease = isUpdate && isLeaseWrite(request as UpdateSessionRequest);
    const path = isLease ? RevocationServiceService.syncRevocations.path : methodPath;
    if (isRoutine(path, request)) this.shedder.requireCapacity(path, callerKey, true);
    this.shedder.enter(path, callerKey, weight);
    return weight;
  }
}

/** True for an update, and for the creation of an anonymous session. */
function isRoutine(methodPath: string, request: unknown): boolean {
  const { createSession, updateSession } = SessionServiceService;
  if (methodPath !== createSession.path) return methodPath === updateSession.path;
  return (request as Partial<CreateSessionRequest> | undefined)?.subject === "";
}
