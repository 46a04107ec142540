import { SessionAuthorityError, type FailureReason } from "../base/errors.js";
import type { FlightOutcome } from "./single-flight.js";

/**
 * Waits for an outcome until this caller's signal aborts. The shared request itself is not
 * cancelled.
 */
export async function unlessAborted(
  outcome: Promise<FlightOutcome>,
  signal: AbortSignal,
): Promise<FlightOutcome> {
  return await new Promise((resolve, reject) => {
    function finish(result: FlightOutcome): void {
      signal.removeEventListener("abort", giveUp);
      resolve(result);
    }
    function giveUp(): void {
      finish({ error: givenUp() });
    }
    outcome.then(finish, reject);
    if (signal.aborted) giveUp();
    else signal.addEventListener("abort", giveUp);
  });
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
