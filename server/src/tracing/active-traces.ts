/*
 * Passes the traces of sampled calls down to the Redis scripts that run for those calls.
 *
 * A trace is active only during the synchronous part of a function. Unlike a store of
 * AsyncLocalStorage, it does not follow an `await`. So code that runs a script after an `await` uses
 * `bindTraces`, and code that runs one script for several calls collects their `activeTraces` and
 * passes them to `withTraces`.
 * Forgetting either loses a span, but never adds a span to another call's trace.
 */

/** The details of a Redis script that a span records. Keys and arguments are excluded (S-59). */
export interface TracedScript {
  readonly name: string;
  readonly partition: number;
  /** The number of sessions that the script covers, including those of other calls in its batch. */
  readonly weight: number;
}

/** The trace of one sampled call. */
export interface CallTrace {
  /**
   * Starts a script's span. Returns a function that ends it, and takes the error class on failure.
   */
  startScript(script: TracedScript): (errorType?: string) => void;
}

const NONE: readonly CallTrace[] = [];

let active = NONE;

/** Returns the currently active traces. The list is usually empty. */
export function activeTraces(): readonly CallTrace[] {
  return active;
}

/** Runs `work` with these traces active until its first `await`. */
export function withTraces<Result>(traces: readonly CallTrace[], work: () => Result): Result {
  const previous = active;
  active = traces;
  try {
    return work();
  } finally {
    active = previous;
  }
}

/** Wraps `work` so that it always runs with the traces that are active now. */
export function bindTraces<Args extends unknown[], Result>(
  work: (...args: Args) => Result,
): (...args: Args) => Result {
  const traces = active;
  return traces.length === 0 ? work : (...args) => withTraces(traces, () => work(...args));
}

/** Records a span for `run` in each active trace. No trace is active inside `run`. */
export async function traceScript<Result>(
  name: string,
  { partition, weight = 1 }: { readonly partition: number; readonly weight?: number },
  run: () => Promise<Result>,
): Promise<Result> {
  // Remove duplicates, because every item of a batch call contributes the same trace.
  const endSpans = [...new Set(active)].map((trace) =>
    trace.startScript({ name, partition, weight }),
  );
  let errorType: string | undefined;
  try {
    return await withTraces(NONE, run);
  } catch (error) {
    errorType = error instanceof Error ? error.name : "_OTHER";
    throw error;
  } finally {
    for (const end of endSpans) end(errorType);
  }
}
