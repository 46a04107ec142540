import { systemClock } from "../../base/clock.ts";
import { showProgress } from "../common/bulk.ts";

const TERMINAL_INTERVAL_MS = 100;
const LOG_INTERVAL_MS = 5000;

/**
 * Shows progress on standard error. On a terminal it overwrites one line. Otherwise it prints a
 * line when a phase begins, and then every few seconds.
 */
export class Progress {
  #phase = "";
  #dueMs = 0;

  show(phase: string, detail: string): void {
    const nowMs = systemClock.monotonicMs();
    if (phase === this.#phase && nowMs < this.#dueMs) return;
    const { isTTY } = process.stderr;
    this.#phase = phase;
    this.#dueMs = nowMs + (isTTY ? TERMINAL_INTERVAL_MS : LOG_INTERVAL_MS);
    if (isTTY) showProgress(`${phase}: ${detail}`);
    else process.stderr.write(`${phase}: ${detail}\n`);
  }

  /** Replaces the progress with a line that stays. */
  end(line: string): void {
    showProgress("");
    process.stderr.write(`${line}\n`);
  }
}
