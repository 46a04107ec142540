import { CallStatistics } from "./call-statistics.js";
import { Durations } from "./durations.js";

/** Records the durations of calls and Redis scripts. Other metrics are read at collection time. */
export class Measurements {
  readonly calls = new CallStatistics();
  /** The durations of scripts, by name and result. */
  readonly scripts = new Durations();
  /** Measures a command to the store. */
  readonly command = (name: string, result: string, durationMs: number): void => {
    this.scripts.add(name, result, durationMs);
  };
}
