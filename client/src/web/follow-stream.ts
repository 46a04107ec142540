import { Readable } from "node:stream";

import type { Validation } from "../validation/validation.ts";
import type { SessionRefusal } from "./refusal.ts";
import { endOf, onAbort } from "./request-end.ts";
import { followToken } from "./request-follower.ts";
import type { RequestSession } from "./request-session.ts";
import { SessionActions } from "./session-actions.ts";

/**
 * How many messages a handler may still send after it has learned of its session's end. The limit
 * exceeds the buffer of a Node stream, behind which its farewell may wait.
 */
export const FAREWELL_MESSAGES_MAX = 64;

/** The refusal that interrupted a request's followed streams. */
export const interruptions = new WeakMap<RequestSession, SessionRefusal>();

/**
 * Passes on the items of a stream for as long as the request's session is valid. If the session
 * ends or cannot be confirmed, the iteration throws a `SessionRefusal`, even while it waits for an
 * item. It also throws one if the request has no session, and an `AbortError` if the request ends.
 *
 * `source` is an async iterable, or a function that creates one. The function's signal aborts when
 * the iteration ends for any reason, so that a waiting source can release its resources. A grpc-js
 * server call stays open, so that the handler can send its status.
 */
export function followStream<Item>(
  coatcheck: RequestSession,
  source: AsyncIterable<Item> | ((signal: AbortSignal) => AsyncIterable<Item>),
): AsyncIterableIterator<Item> {
  const controller = followRequest(coatcheck);
  try {
    const items = typeof source === "function" ? source(controller.signal) : source;
    return abortable(keepCallOpen(items), controller.signal, controller);
  } catch (error) {
    controller.abort();
    throw error;
  }
}

/** A stream's default iterator destroys it, and a destroyed grpc-js call never sends its status. */
function keepCallOpen<Item>(items: AsyncIterable<Item>): AsyncIterable<Item> {
  const isServerCall = items instanceof Readable && "sendMetadata" in items;
  return isServerCall ? items.iterator({ destroyOnReturn: false }) : items;
}

/**
 * Follows the request's session until the returned controller aborts. It aborts by itself when the
 * request ends, and with a `SessionRefusal` when the session ends.
 */
function followRequest(coatcheck: RequestSession): AbortController {
  const state = SessionActions.stateOf(coatcheck);
  const controller = new AbortController();
  function interrupt(refusal: SessionRefusal): void {
    interruptions.set(coatcheck, refusal);
    controller.abort(refusal);
  }
  if (state.session === undefined) {
    interrupt(state.refuse());
    return controller;
  }
  const removeListener = onAbort(endOf(state.request), () => {
    controller.abort();
  });
  if (controller.signal.aborted) return controller;
  const follow = followToken(state);
  onAbort(follow.signal, () => {
    interrupt(state.refuse(follow.signal.reason as Validation));
  });
  onAbort(controller.signal, () => {
    follow.close();
    removeListener();
  });
  return controller;
}

/** Runs a step, but rejects with the signal's reason as soon as the signal aborts. */
export async function unlessAborted<Result>(
  signal: AbortSignal,
  step: () => Promise<Result>,
): Promise<Result> {
  signal.throwIfAborted();
  const { promise, resolve, reject } = Promise.withResolvers<Result>();
  const removeListener = onAbort(signal, () => {
    reject(signal.reason);
  });
  try {
    step().then(resolve, reject);
    return await promise;
  } finally {
    removeListener();
  }
}

/**
 * Iterates `source` until the signal aborts, and aborts `finished` at the end. This is not a
 * generator, because a generator's `return` would wait for the pending item.
 */
export function abortable<Item>(
  source: AsyncIterable<Item>,
  signal: AbortSignal,
  finished?: AbortController,
): AsyncIterableIterator<Item> {
  const iterator = source[Symbol.asyncIterator]();
  const done = { done: true, value: undefined } as const;
  let isDone = false;
  function finish(): void {
    isDone = true;
    finished?.abort();
  }
  // Not awaited, because a source that is waiting may never return.
  onAbort(signal, () => {
    iterator.return?.().catch(() => undefined);
  });
  return {
    async next() {
      if (isDone) return done;
      const result = await unlessAborted(signal, () => iterator.next()).catch((error: unknown) => {
        if (isDone) return done;
        finish();
        throw error;
      });
      if (result.done === true) finish();
      return result;
    },
    return() {
      finish();
      return Promise.resolve(done);
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}
