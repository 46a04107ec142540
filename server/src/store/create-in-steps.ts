import { bindTraces } from "../tracing/active-traces.js";
import { afterFirstEffect } from "./after-first-effect.js";
import type { CreateResult, CreateStep } from "./commands/create-session.js";
import { StoreUnavailableError } from "./store-error.js";

/**
 * The most steps of one creation. They end 10,000 sessions, which takes longer than a caller
 * waits; its repeat goes on from there.
 */
const CREATE_STEPS_MAX = 1000;

/**
 * Creates a session in steps, so that no step is long however many sessions the subject has.
 *
 * Once a step has ended sessions, nothing may say that the call was not applied, not even the
 * answer that the subject or its tenant may have no more: the outcome is unknown, and a repeat
 * with the same request finishes it, or is told that answer as its own (R5).
 *
 * @param work one step, told the progress of the one before.
 * @param isAwaited false once nobody waits for the session: no further step is taken.
 */
export async function createInSteps<Progress>(
  work: (progress: Progress | undefined) => Promise<CreateStep<Progress>>,
  isAwaited: () => boolean = () => true,
): Promise<CreateResult> {
  const step = bindTraces(work);
  let progress: Progress | undefined;
  let evicted = 0;
  for (let count = 0; count < CREATE_STEPS_MAX && (count === 0 || isAwaited()); count += 1) {
    const result = await (evicted === 0 ? step(progress) : afterFirstEffect(step(progress)));
    if (result.kind === "more") {
      ({ progress } = result);
      evicted += result.evicted;
    } else if (result.kind === "created" || evicted === 0) {
      return result;
    } else {
      throw unfinished(evicted);
    }
  }
  throw unfinished(evicted);
}

function unfinished(evicted: number): StoreUnavailableError {
  return new StoreUnavailableError(
    "Cannot create a session: the call stopped before it finished enforcing the session " +
      `limits (${evicted} sessions evicted so far). Retry with the same request id`,
    evicted === 0 ? "no" : "unknown",
  );
}
