/*
 * Keeps the SDK's own work out of the service's requests.
 *
 * A timer, socket or promise inherits the `AsyncLocalStorage` stores and the trace of the code that
 * created it. The SDK starts its work on first use, which is usually inside a request. That work
 * would keep the request in memory, and show it to every listener.
 */
import { AsyncResource } from "node:async_hooks";

import { type Context, context, createContextKey, ROOT_CONTEXT } from "@opentelemetry/api";

import type { Clock } from "../base/clock.ts";

const RESOURCE_TYPE = "CoatcheckBackground";

/**
 * The symbols under which Node copies the current stores to a resource. With
 * `--no-async-context-frame` it uses one of the last two, depending on its version.
 */
const STORE_SYMBOLS: ReadonlySet<unknown> = new Set([
  "context_frame",
  "kAsyncLocalStorageContext",
  "kResourceStore",
]);

/** What `suppressTracing` of `@opentelemetry/core` sets. The API package has no equivalent. */
const UNTRACED = ROOT_CONTEXT.setValue(
  createContextKey("OpenTelemetry SDK Context Key SUPPRESS_TRACING"),
  true,
);

/**
 * A resource without stores. Even this module may be loaded inside a request, and Node has no API
 * for an empty context. In a runtime with other symbols, it has the context that loaded the module.
 */
const EMPTY = new AsyncResource(RESOURCE_TYPE);
for (const symbol of Object.getOwnPropertySymbols(EMPTY)) {
  if (STORE_SYMBOLS.has(symbol.description)) Reflect.deleteProperty(EMPTY, symbol);
}

function withoutStores<Result>(tracing: Context, work: () => Result): Result {
  // With `--no-async-context-frame`, `run` and `enterWith` write to the current resource, so it
  // must not be shared.
  const resource = EMPTY.runInAsyncScope(() => new AsyncResource(RESOURCE_TYPE));
  return resource.runInAsyncScope(() => context.with(tracing, work));
}

/**
 * Runs the SDK's own work in no request's context, and with tracing suppressed. A caller that
 * awaits the result keeps its context.
 */
export function inBackground<Result>(work: () => Result): Result {
  return withoutStores(UNTRACED, work);
}

/** Calls the service's code in no request's context. That code can start traces of its own. */
export function callService<Result>(callback: () => Result): Result {
  return withoutStores(ROOT_CONTEXT, callback);
}

/**
 * Returns a clock whose timers are set and run in the background. A delay that is negative, as for
 * an overdue deadline, or NaN becomes 0, because Node prints a warning for it.
 */
export function backgroundClock(clock: Clock): Clock {
  return {
    monotonicMs: () => clock.monotonicMs(),
    // eslint-disable-next-line no-restricted-syntax -- only passed through
    wallMs: () => clock.wallMs(),
    setTimer: (delayMs, run, keepsAlive) =>
      inBackground(() =>
        clock.setTimer(delayMs > 0 ? delayMs : 0, inBackground.bind(undefined, run), keepsAlive),
      ),
  };
}
