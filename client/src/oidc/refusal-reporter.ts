import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { Failure } from "./logout-token.ts";

const MESSAGE = "could not apply an OpenID Connect back-channel logout";
const WINDOW_MS = 60_000;
const LOGGED_PER_WINDOW = 10;

/**
 * Returns a function that reports a refused logout to the logger, or else as a process warning. Any
 * peer can cause refusals, so it reports only a cause's first ones in a minute, and then the number
 * of the others. Each cause has its own limit, so that a flood of garbage hides no signed logout.
 */
export function refusalReporter(
  logger: Logger | undefined,
  clock: Clock,
): (failure: Failure) => void {
  const limit = logger === undefined ? 1 : LOGGED_PER_WINDOW;
  // The causes are built from fixed words and error codes, so this map stays small.
  const counts = new Map<string, number>();

  function emit(fields: Failure & { readonly repeats?: number }): void {
    try {
      logger?.warn(MESSAGE, { ...fields });
      if (logger !== undefined) return;
    } catch {
      // A logger that throws must neither hide the refusal nor end the process from a timer.
    }
    const repeats = fields.repeats === undefined ? "" : ` (${fields.repeats} more in a minute)`;
    process.emitWarning(`Coatcheck: ${MESSAGE}: ${fields.cause}${repeats}`);
  }

  return ({ kind, cause }) => {
    const count = (counts.get(cause) ?? 0) + 1;
    counts.set(cause, count);
    if (count <= limit) emit({ kind, cause });
    if (count > 1) return;
    clock.setTimer(WINDOW_MS, () => {
      const repeats = (counts.get(cause) ?? 0) - limit;
      counts.delete(cause);
      if (repeats > 0) emit({ kind, cause, repeats });
    });
  };
}
