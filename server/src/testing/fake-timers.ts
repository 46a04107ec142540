import type { Authority } from "../authority/authority.ts";
import { setRealTimer } from "../base/clock.ts";

/**
 * Timers count as frozen after two such waits, because a busy process can miss one. Fake timers
 * that advance automatically do so every 20 ms by default.
 */
const WAIT_MS = 250;

/**
 * Rejects with the remedy if fake timers keep an authority from starting. grpc-js needs the global
 * `setImmediate` and `process.nextTick`. client/src/test-time has the same check for calls.
 */
export async function failIfFrozen(starting: Promise<Authority>): Promise<Authority> {
  // oxlint-disable-next-line typescript/unbound-method -- it is not called
  if (![setImmediate, process.nextTick].some((timer) => "clock" in timer)) return await starting;
  return await new Promise((resolve, reject) => {
    let watchdog = setRealTimer(WAIT_MS, waitAgain, "keeps-alive");
    process.nextTick(() => setImmediate(stopWatching));
    starting.finally(stopWatching).then(resolve, reject);
    function waitAgain(): void {
      watchdog = setRealTimer(WAIT_MS, onFrozen, "keeps-alive");
    }
    function stopWatching(): void {
      watchdog.cancel();
    }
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
