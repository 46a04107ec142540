import { setMaxListeners } from "node:events";

import type { GateRequest } from "./gate-context.ts";

/** The end of a request. An `AbortController` would create an exception for every request. */
export class RequestEnd {
  #listeners: (() => void)[] | undefined;
  hasEnded = false;

  get hasListeners(): boolean {
    return this.#listeners !== undefined;
  }

  /** Calls the listener when the request ends, or now if it has. */
  onEnd(listener: () => void): void {
    if (this.hasEnded) listener();
    else (this.#listeners ??= []).push(listener);
  }

  readonly end = (): void => {
    const listeners = this.#listeners ?? [];
    this.hasEnded = true;
    this.#listeners = undefined;
    for (const listener of listeners) listener();
  };
}

const ends = new WeakMap<object, AbortSignal>();

/** `onEnd` cannot remove a listener, so the many streams of a WebSocket share this signal. */
export function endOf(request: GateRequest<unknown>): AbortSignal {
  const known = ends.get(request);
  if (known !== undefined) return known;
  const ended = new AbortController();
  setMaxListeners(0, ended.signal);
  request.onEnd(ended.abort.bind(ended, undefined));
  ends.set(request, ended.signal);
  return ended.signal;
}

/** Calls the listener when the signal aborts, or now if it has. The result removes the listener. */
export function onAbort(signal: AbortSignal, listener: () => void): () => void {
  if (signal.aborted) listener();
  else signal.addEventListener("abort", listener);
  return signal.removeEventListener.bind(signal, "abort", listener);
}
