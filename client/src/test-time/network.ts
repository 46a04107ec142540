/*
 * Lets the client run on the `ManualClock` of `@coatcheck/server/testing`. That clock decides the
 * age of sessions and leases, but the network is real. On the manual clock, a retry would never
 * start, and a call in flight would time out at each advance.
 */
import { type Clock, realClock } from "../base/clock.ts";
import type { ResolvedOptions } from "../options/client-options.ts";
import { backgroundClock } from "../tracing/background.ts";
import { createGrpcTransport } from "../transport/grpc-transport.ts";
import type { Transport } from "../transport/transport.ts";
import { failIfFrozen } from "./fake-timers.ts";

export interface Network {
  readonly transport: Transport;
  /** The clock for call deadlines, retries and `watch` streams. */
  readonly clock: Clock;
  /** The clock for the Sync loop and the cache's stream. */
  readonly syncClock: Clock;
}

/** Opens the client's transport, and chooses the clocks of the components that wait for it. */
export function openNetwork(options: ResolvedOptions): Network {
  const { clock, onCall } = options;
  if (onCall === undefined) {
    return { transport: observed(createGrpcTransport(options)), clock, syncClock: clock };
  }
  const real = backgroundClock(realClock);
  const transport = observed(createGrpcTransport({ ...options, clock: real }), onCall);
  return {
    // An advance waits for each Sync, so none may wait for the authority's next poll.
    transport: {
      ...transport,
      sync: (call, limits) => transport.sync({ ...call, mayWait: false }, limits),
    },
    clock: real,
    syncClock: {
      ...clock,
      // Real time lets `ready` resolve and the stream reconnect while the clock stands still.
      setTimer: (delayMs, run, keepsAlive) => {
        const timers = [clock, real].map((each) => each.setTimer(delayMs, fire, keepsAlive));
        function cancel(): void {
          for (const timer of timers) timer.cancel();
        }
        function fire(): void {
          cancel();
          run();
        }
        return { cancel };
      },
    },
  };
}

/** Checks each call of a transport for fake timers, and reports it to `onCall`. */
function observed(transport: Transport, onCall?: ResolvedOptions["onCall"]): Transport {
  for (const [name, method] of Object.entries(transport)) {
    Reflect.set(transport, name, (...args: unknown[]) => {
      const result = (method as (...args: unknown[]) => unknown)(...args);
      if (!(result instanceof Promise)) return result;
      const call = failIfFrozen<unknown>(result);
      onCall?.(call);
      return call;
    });
  }
  return transport;
}
