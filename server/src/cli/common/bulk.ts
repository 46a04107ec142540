import { CommandError, EXIT } from "./exit.ts";
import { untilStopped } from "./long-running.ts";

/** The number of items between two progress lines in a pipe or a file. */
const ITEMS_PER_LINE = 1000;

let linesDue = 0;

/** An operation that takes many requests. */
interface BulkWork {
  /** Makes the next request. Resolves with true while more remain. */
  step(): Promise<boolean>;
  /** Prints the totals of the requests that succeeded. */
  report(): void;
  /** Returns instructions for finishing an operation that stopped early. */
  howToFinish(): string;
}

/**
 * Runs the steps and reports the totals, also if a request fails or a signal arrives. After a
 * signal it waits for the request in flight, so that the totals are exact.
 */
export async function runBulk(work: BulkWork): Promise<void> {
  let steps = 0;
  let stopError: CommandError | undefined;
  try {
    await untilStopped(async (stop) => {
      for (; await work.step(); steps += 1) {
        if (!stop.aborted) continue;
        stopError = new CommandError(EXIT.failed, `Interrupted. ${work.howToFinish()}`);
        return;
      }
    });
  } catch (error) {
    showProgress("");
    // If the authority refused the first request, there is nothing to report.
    const isExpected = error instanceof CommandError;
    if (!isExpected || (steps === 0 && error.exitCode !== EXIT.unavailable)) throw error;
    const caveat = "The totals omit the failed request, which may have been applied in part.";
    stopError = new CommandError(
      error.exitCode,
      `${error.message}\n${caveat} ${work.howToFinish()}`,
    );
  }
  showProgress("");
  work.report();
  if (stopError !== undefined) throw stopError;
}

/**
 * Shows progress on standard error. On a terminal it overwrites the last line. Otherwise it prints
 * a line whenever `done` has passed another thousand items, so a small job prints nothing.
 */
export function showProgress(text: string, done = 0): void {
  const due = Math.floor(done / ITEMS_PER_LINE);
  if (process.stderr.isTTY) process.stderr.write(`\r\u001b[K${text}`);
  else if (due > linesDue) process.stderr.write(`${text}\n`);
  linesDue = due;
}
