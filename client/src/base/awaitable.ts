/*
 * Steps that return a promise only if they have to wait. A cache hit then passes through the same
 * code as a miss, without creating a promise for each step.
 */

export type Awaitable<Value> = Value | Promise<Value>;

/** Not `instanceof`: a service may have replaced the global Promise, as zone.js does. */
export function isPending<Value>(value: Awaitable<Value>): value is Promise<Value> {
  return typeof (value as Partial<Promise<Value>> | undefined)?.then === "function";
}

/** Runs `next` with the value: immediately, or when its promise resolves. */
export function andThen<Value, Result>(
  value: Awaitable<Value>,
  next: (value: Value) => Awaitable<Result>,
): Awaitable<Result> {
  return isPending(value) ? value.then(next) : next(value);
}

/** Runs `work`. If it throws or rejects, returns the result of `onError` instead. */
export function recover<Result, Fallback>(
  work: () => Awaitable<Result>,
  onError: (error: unknown) => Fallback,
): Awaitable<Result | Fallback> {
  try {
    const result = work();
    return isPending(result) ? result.catch(onError) : result;
  } catch (error) {
    return onError(error);
  }
}

/** Like `recover`, for a caller that has no use for the result. `onError` must not throw. */
export function attempt(work: () => unknown, onError: (error: unknown) => void): void {
  recover<unknown, unknown>(work, onError);
}
