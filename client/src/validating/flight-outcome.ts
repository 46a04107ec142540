import {
  SessionAuthorityError,
  toSessionAuthorityError,
  type FailureReason,
} from "../base/errors.js";
import type { Arrival } from "./single-flight.js";

/** The outcome of one request: a response that still has to be checked, or an error. */
type FlightOutcome =
  | { readonly kind: "answered"; readonly arrival: Arrival }
  | { readonly kind: "failed"; readonly error: SessionAuthorityError };

/**
 * Waits for a response until this caller's signal aborts. The shared request itself is not
 * cancelled.
 */
export async function settled(
  arrival: Promise<Arrival>,
  signal: AbortSignal | undefined,
): Promise<FlightOutcome> {
  return await new Promise((resolve) => {
    function finish(outcome: FlightOutcome): void {
      signal?.removeEventListener("abort", giveUp);
      resolve(outcome);
    }
    function giveUp(): void {
      finish({ kind: "failed", error: givenUp() });
    }
    arrival.then(
      (value) => {
        finish({ kind: "answered", arrival: value });
      },
      (thrown: unknown) => {
        finish({ kind: "failed", error: toSessionAuthorityError(thrown) });
      },
    );
    if (signal?.aborted === true) giveUp();
    else signal?.addEventListener("abort", giveUp);
  });
}

/** Creates the error for a validation that would exceed `inFlightMax`. */
export function tooManyCalls(inFlightMax: number): SessionAuthorityError {
  return failure(
    "too-many-calls",
    `Cannot validate the token: ${inFlightMax} validations are already in flight (inFlightMax)`,
  );
}

/** Creates the error for a validation whose responses all had to be discarded. */
export function unusableAnswers(requests: number): SessionAuthorityError {
  return failure(
    "unusable-reply",
    `Cannot validate the token: all ${requests} responses were out of date or malformed`,
  );
}

function givenUp(): SessionAuthorityError {
  return failure("cancelled", "The validation was cancelled by its AbortSignal");
}

function failure(reason: FailureReason, message: string): SessionAuthorityError {
  return new SessionAuthorityError({ reason, applied: "unknown", message });
}
