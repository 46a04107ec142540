import type { Authority } from "../authority/authority.js";
import { setRealTimer } from "../base/clock.js";

/** Fake timers that advance automatically do so every 20 ms by default. */
const FROZEN_AFTER_MS = 500;

/**
 * Rejects with the remedy if fake timers keep an authority from starting. grpc-js needs the global
 * `setImmediate` and `process.nextTick`. client/src/test-time has the same check for calls.
 */
export async function failIfFrozen(starting: Promise<Authority>): Promise<Authority> {
  // eslint-disable-next-line @typescript-eslint/unbound-method -- it is not called
  if (![setImmediate, process.nextTick].some((timer) => "clock" in timer)) return await starting;
  return await new Promise((resolve, reject) => {
    const watchdog = setRealTimer(FROZEN_AFTER_MS, onFrozen, "keeps-alive");
    const stopWatching = watchdog.cancel.bind(watchdog);
    process.nextTick(() => setImmediate(stopWatching));
    starting.finally(stopWatching).then(resolve, reject);
    function onFrozen(): void {
      starting.then((authority) => authority.close()).catch(() => undefined);
      reject(
        new Error(
          "The test authority cannot start, because fake timers have stopped gRPC. Use " +
            'jest.useFakeTimers({ doNotFake: ["nextTick", "setImmediate"] }) or ' +
            'vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout"] }), and move ' +
            "Coatcheck's time with ManualClock from @coatcheck/server/testing",
        ),
      );
    }
  });
}
