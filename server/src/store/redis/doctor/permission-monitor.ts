import type { Clock } from "../../../base/clock.ts";
import type { Log } from "../../../base/log.ts";
import { StateReporter } from "../../../base/state-reporter.ts";
import { type Denial, findDenials, type PermissionQuery } from "./permissions.ts";

/** The deployment to check, and where to log the result. */
interface PermissionMonitorOptions extends PermissionQuery {
  readonly clock: Clock;
  readonly log: Log;
}

/** Tracks the permissions and script features that are missing in Redis, and logs each change. */
export class PermissionMonitor {
  readonly #options: PermissionMonitorOptions;
  readonly #report: StateReporter;
  #denial: Denial | undefined;
  #isChecking = false;
  #isDue = false;

  constructor(options: PermissionMonitorOptions) {
    this.#options = options;
    this.#report = new StateReporter(options.clock, ({ problem, isFirst }) => {
      if (problem !== undefined) {
        options.log.warn({ denied: this.#denial?.names }, problem);
      } else if (!isFirst) {
        options.log.info({}, "The Redis user now has every permission that Coatcheck uses");
      }
    });
  }

  /** True if the last conclusive check found that a required permission or feature is missing. */
  get isBlocking(): boolean {
    return this.#denial?.isBlocking === true;
  }

  /**
   * True if the last check was inconclusive, if another was requested while it ran, or if
   * readiness is waiting for a permission.
   */
  get isDue(): boolean {
    return this.#isDue || this.isBlocking;
  }

  /** Checks the permissions. An inconclusive check leaves the previous result in place. */
  async check(): Promise<void> {
    this.#isDue = this.#isChecking;
    if (this.#isChecking) {
      return;
    }
    this.#isChecking = true;
    try {
      const { permissions, features } = await findDenials(this.#options);
      const [topic, denial] =
        typeof features === "object" ? ["scripts", features] : ["permissions", permissions];
      this.#denial = denial;
      this.#report.record(denial && `Redis ${topic}: ${denial.message}`);
    } catch {
      this.#isDue = true;
    } finally {
      this.#isChecking = false;
    }
  }

  stop(): void {
    this.#report.stop();
  }
}
