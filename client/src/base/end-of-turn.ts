// Fake timers in an application's tests replace the global function.
import { setImmediate } from "node:timers";

let pending: Promise<void> | undefined;

/**
 * Resolves once this event loop turn has read its sockets. The requests of a turn then pass each
 * step together, which takes less CPU than taking each from its socket to its response in one go.
 */
export function endOfTurn(): Promise<void> {
  return (pending ??= new Promise((resolve) => {
    setImmediate(() => {
      pending = undefined;
      resolve();
    });
  }));
}
