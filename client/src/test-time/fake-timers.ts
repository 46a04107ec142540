/*
 * Turns a hang under a test runner's fake timers into an error with the remedy. grpc-js needs the
 * global `setImmediate` and `process.nextTick`, so the SDK cannot work while they are frozen. Fake
 * timers that advance, by themselves or through the test, do work and are left alone.
 */
import { type Clock, realClock } from "../base/clock.ts";
import { SessionAuthorityError } from "../base/errors.ts";
import { CacheSynchronizer } from "../sync/cache-synchronizer.ts";

/**
 * Timers count as frozen after two such waits, because a busy process can miss one. Fake timers
 * that advance automatically do so every 20 ms by default.
 */
const WAIT_MS = 250;

const MESSAGE =
  "Coatcheck cannot reach the authority, because fake timers have stopped the client. Use " +
  'jest.useFakeTimers({ doNotFake: ["nextTick", "setImmediate"] }) or ' +
  'vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout"] }), and pass a ManualClock ' +
  "from @coatcheck/server/testing as the client's clock";

let hasWarned = false;

/** Settles like `work`, or rejects if the event loop or the timers of `clock` are frozen. */
export function failIfFrozen<Result>(work: Promise<Result>, clock?: Clock): Promise<Result> {
  const isFaked =
    "clock" in setImmediate ||
    // oxlint-disable-next-line typescript/unbound-method -- it is not called
    "clock" in process.nextTick ||
    // eslint-disable-next-line no-restricted-globals -- it is not called
    (clock !== undefined && "clock" in setTimeout);
  if (!isFaked) return work;
  return new Promise((resolve, reject) => {
    let watchdog = realClock.setTimer(WAIT_MS, waitAgain, "keeps-alive");
    const afterTurn = clock === undefined ? stopWatching : () => clock.setTimer(0, stopWatching);
    process.nextTick(() => setImmediate(afterTurn));
    work.finally(stopWatching).then(resolve, reject);
    function waitAgain(): void {
      watchdog = realClock.setTimer(WAIT_MS, onFrozen, "keeps-alive");
    }
    function stopWatching(): void {
      watchdog.cancel();
    }
    function onFrozen(): void {
      // `validate` never rejects, and its result has no message.
      if (!hasWarned) process.emitWarning(MESSAGE);
      hasWarned = true;
      reject(
        new SessionAuthorityError({ reason: "internal", applied: "unknown", message: MESSAGE }),
      );
    }
  });
}

/** `ready` needs a check of its own, because it waits for a timer before any call is made. */
export class GuardedSynchronizer extends CacheSynchronizer {
  readonly #clock: Clock;

  constructor(options: ConstructorParameters<typeof CacheSynchronizer>[0]) {
    super(options);
    this.#clock = options.clock;
  }

  override async ready(signal: AbortSignal | undefined): Promise<void> {
    await failIfFrozen(super.ready(signal), this.#clock);
  }
}
