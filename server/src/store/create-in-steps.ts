import { bindTraces } from "../telemetry/tracing/active-traces.js";
import { afterFirstEffect } from "./after-first-effect.js";
import type { CreateResult, CreateStep } from "./commands/create-session.js";
import { StoreUnavailableError } from "./store-error.js";

/**
 * The maximum number of steps in one creation. They can evict 10,000 sessions, which takes longer
 * than a caller waits. A retry continues from there.
 */
const CREATE_STEPS_MAX = 1000;

/**
 * Creates a session in several short steps, so that a subject with many sessions cannot block the
 * store.
 *
 * Once a step has evicted sessions, the call must not report that nothing was applied, not even
 * through a "limit reached" result. It reports an unknown outcome instead. A retry with the same
 * request id then either finishes the creation or gets that result (R5).
 *
 * @param work runs one step, given the progress of the previous one.
 * @param isAwaited returns false once the caller has gone, which prevents further steps.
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
