import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { RpcError } from "../../calls/status.ts";

/** The minimum time between two lines about one caller, in ms. Clients retry every few seconds. */
const INTERVAL_MS = 60_000;

/** Logs the watch streams that a limit refused, at most once a minute for each caller. */
export class RefusalLog {
  readonly #clock: Clock;
  readonly #log: Log;
  /** Keyed by caller name, so the configuration bounds its size. */
  readonly #callers = new Map<string, { loggedAtMs: number; refused: number }>();

  constructor(clock: Clock, log: Log) {
    this.#clock = clock;
    this.#log = log;
  }

  /** Notes the error that ended a stream of `caller`. It ignores any error but a refusal. */
  record(caller: string, error: unknown): void {
    if (!(error instanceof RpcError) || error.reason !== "TOO_MANY_WATCHERS") return;
    const nowMs = this.#clock.monotonicMs();
    const state = this.#callers.get(caller) ?? { loggedAtMs: -Infinity, refused: 0 };
    this.#callers.set(caller, state);
    state.refused += 1;
    if (nowMs - state.loggedAtMs < INTERVAL_MS) return;
    this.#log.warn(
      { caller, ...error.details.metadata, refused: state.refused },
      "refused a watch stream, so its client receives revocations only with each Sync. " +
        error.message,
    );
    state.loggedAtMs = nowMs;
    state.refused = 0;
  }
}
