import { type FailureReason, SessionAuthorityError } from "../base/errors.ts";
import type { ValidationReply } from "../base/session.ts";
import type { PendingValidation } from "../cache/verdict.ts";

/** A validation's key, and the request as it was last passed to the transport (P-112). */
export interface SendState {
  readonly key: string;
  /** Undefined while the validation is queued. */
  request: PendingValidation | undefined;
  /** True if the request was withdrawn from the queue, because it had become a cache hit. */
  wasCancelledByCacheHit: boolean;
}

/** A response from the authority, with the request that it belongs to. */
export interface RequestAndReply {
  readonly request: PendingValidation;
  readonly reply: ValidationReply;
}

/** The outcome of one request: a response that still has to be checked, or an error. */
export type FlightOutcome = RequestAndReply | { readonly error: SessionAuthorityError };

/** A validation in flight, which other callers with the same token may join. */
export interface InFlightValidation {
  readonly sendState: SendState;
  /** True if the request counts as activity. If not, callers report their activity separately. */
  readonly countsAsTouch: boolean;
  /** Never rejects, because under overload an exception for each failure would be costly. */
  readonly outcome: Promise<FlightOutcome>;
}

/**
 * Tracks validations in flight, so that concurrent callers with the same token share one call. A
 * caller that aborts does not affect the others (S-19). The key is the token's digest and the
 * tenant, which a cache hit also compares (S-18).
 */
export class SingleFlight {
  readonly #flights = new Map<string, InFlightValidation>();
  #inFlightCount = 0;

  /** The number of validations in flight, including those that can no longer be joined. */
  get count(): number {
    return this.#inFlightCount;
  }

  /** Returns the flight for a key if its request is unsent or `canShareResponse` accepts it. */
  find(
    key: string,
    canShareResponse: (request: PendingValidation) => boolean,
  ): InFlightValidation | undefined {
    const flight = this.#flights.get(key);
    const request = flight?.sendState.request;
    return request === undefined || canShareResponse(request) ? flight : undefined;
  }

  /** Registers a flight for others to join. It replaces any earlier flight with the same key. */
  add(flight: InFlightValidation): void {
    this.#flights.set(flight.sendState.key, flight);
  }

  recordStart(): void {
    this.#inFlightCount += 1;
  }

  recordEnd(sendState: SendState): void {
    const { key } = sendState;
    this.#inFlightCount -= 1;
    if (this.#flights.get(key)?.sendState === sendState) this.#flights.delete(key);
  }
}

/**
 * Waits for an outcome until this caller's signal aborts. The shared request itself is not
 * cancelled.
 */
export async function waitUnlessAborted(
  outcome: Promise<FlightOutcome>,
  signal: AbortSignal,
): Promise<FlightOutcome> {
  return await new Promise((resolve, reject) => {
    function finish(result: FlightOutcome): void {
      signal.removeEventListener("abort", onAbort);
      resolve(result);
    }
    function onAbort(): void {
      finish({ error: abortedError() });
    }
    outcome.then(finish, reject);
    if (signal.aborted) onAbort();
    else signal.addEventListener("abort", onAbort);
  });
}

/** Creates the error for a validation whose responses all had to be discarded. */
export function unusableResponsesError(requestCount: number): SessionAuthorityError {
  return authorityError(
    "unusable-reply",
    `Cannot validate the token: all ${requestCount} responses were out of date or malformed`,
  );
}

function abortedError(): SessionAuthorityError {
  return authorityError("cancelled", "The validation was cancelled by its AbortSignal");
}

function authorityError(reason: FailureReason, message: string): SessionAuthorityError {
  return new SessionAuthorityError({ reason, applied: "unknown", message });
}
