/*
 * Hands the traces of sampled calls down to the scripts that work for them.
 *
 * They are active for the synchronous part of a function only. AsyncLocalStorage would carry them
 * over every `await`, but on Node 20 each promise of the process pays for that, also those of the
 * calls that are not sampled. So code that runs a script after a wait uses `bindTraces`, and code
 * that runs one script for several calls collects their `activeTraces` for `withTraces`.
 * Forgetting either loses a span; it never puts one into another call's trace.
 */

/** A script, as far as a span tells of it: no key and no argument (S-59). */
export interface TracedScript {
  readonly name: string;
  readonly partition: number;
  /** The number of sessions that it is about, those of other calls included. */
  readonly weight: number;
}

/** The trace of one sampled call. */
export interface CallTrace {
  /** Starts the span of a script. Returns the function that ends it, with the class of its error. */
  startScript(script: TracedScript): (errorType?: string) => void;
}

const NONE: readonly CallTrace[] = [];

let active = NONE;

/** Returns the traces that the running code works for; mostly none. */
export function activeTraces(): readonly CallTrace[] {
  return active;
}

/** Runs `work` for these traces, up to its first wait. */
export function withTraces<Result>(traces: readonly CallTrace[], work: () => Result): Result {
  const before = active;
  active = traces;
  try {
    return work();
  } finally {
    active = before;
  }
}

/** Makes a function that works for the traces that are active now, whenever it is called. */
export function bindTraces<Args extends unknown[], Result>(
  work: (...args: Args) => Result,
): (...args: Args) => Result {
  const traces = active;
  return traces.length === 0 ? work : (...args) => withTraces(traces, () => work(...args));
}

/** Gives each active trace a span around `run`, in which none is active. */
export async function traceScript<Result>(
  name: string,
  { partition, weight = 1 }: { readonly partition: number; readonly weight?: number },
  run: () => Promise<Result>,
): Promise<Result> {
  // The items of one batch each name its trace.
  const ends = [...new Set(active)].map((trace) => trace.startScript({ name, partition, weight }));
  let errorType: string | undefined;
  try {
    return await withTraces(NONE, run);
  } catch (error) {
    errorType = error instanceof Error ? error.name : "_OTHER";
    throw error;
  } finally {
    for (const end of ends) end(errorType);
  }
}
