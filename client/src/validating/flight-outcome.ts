import {
  SessionAuthorityError,
  toSessionAuthorityError,
  type FailureReason,
} from "../base/errors.js";
import type { Arrival } from "./single-flight.js";

/** The outcome of one request: an answer to judge, or the reason there is none. */
type FlightOutcome =
  | { readonly kind: "answered"; readonly arrival: Arrival }
  | { readonly kind: "failed"; readonly error: SessionAuthorityError };

/** Waits for an answer until this caller gives up; the request goes on without it. */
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

/** The failure of a call for which there is no room. */
export function tooManyCalls(inFlightMax: number): SessionAuthorityError {
  return failure(
    "too-many-calls",
    `Cannot validate the token: ${inFlightMax} validations are already in flight (inFlightMax)`,
  );
}

/** The failure of a call whose every answer had to be discarded. */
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
