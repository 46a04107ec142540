import type { Child } from "../process/child.js";
import { eventually } from "../time/eventually.js";

/** The orders that a process of services is started with. */
export interface FleetOptions {
  /** The replicas, as gRPC names them. */
  readonly target: string;
  readonly services: number;
  /** The sessions that each of the services validates. */
  readonly sessions: number;
  readonly validationsPerSecond: number;
  /** Each creates a session, validates it, revokes it, and validates it once more. */
  readonly loginsPerSecond: number;
}

/** One line of a process of services: sums over all of them since its start, or its present state. */
export interface FleetReport {
  readonly atMs: number;
  /** True once the load has ended and every call of it was answered. */
  readonly isIdle: boolean;
  readonly services: number;
  /** The services with an open stream. */
  readonly streaming: number;
  /** The services whose memory may answer. */
  readonly fresh: number;
  readonly streamsOpened: number;
  readonly resets: number;
  /** Validations by their answer. */
  readonly valid: number;
  readonly invalid: number;
  readonly unavailable: number;
  /** Validations that memory answered. */
  readonly hits: number;
  /** The start of the last validation that was answered "valid". */
  readonly lastValidAtMs: number;
  /** The revocations that were answered with OK. */
  readonly revoked: number;
  /** The revocations that each service has heard of: the least and the most of any. */
  readonly receivedMin: number;
  readonly receivedMax: number;
  /** The median time from a revocation's call until a service heard of it, since the last line. */
  readonly receivedAfterMs: number | null;
  /** Logins of which a step failed or was answered wrongly, by message. */
  readonly failures: Readonly<Record<string, number>>;
}

/** The time in ms by the monotonic clock that all processes of a machine share. */
export function sharedMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

/** Reads the last whole line that a process printed, as JSON. */
export function lastJsonLine({ stdout }: Child): unknown {
  const end = stdout.lastIndexOf("\n");
  return JSON.parse(stdout.slice(stdout.lastIndexOf("\n", end - 1) + 1, end));
}

/** Many services in a process of its own, each with an SDK: see `services-process.ts`. */
export class ServiceFleet {
  readonly child: Child;
  readonly options: FleetOptions;

  constructor(child: Child, options: FleetOptions) {
    this.child = child;
    this.options = options;
  }

  /** Every line so far. */
  get reports(): readonly FleetReport[] {
    const whole = this.child.stdout.split("\n").slice(0, -1);
    return whole.map((line) => JSON.parse(line) as FleetReport);
  }

  /** The last line. Throws where there is none yet. */
  get latest(): FleetReport {
    return lastJsonLine(this.child) as FleetReport;
  }

  /** The time of the last line after `sinceMs` in which a service had no stream, or no fresh memory. */
  unsteadyUntilMs(sinceMs: number): number {
    const unsteady = this.reports.filter((report) => !this.#isSteady(report));
    return Math.max(sinceMs, ...unsteady.map(({ atMs }) => atMs));
  }

  /** Waits until every service has a stream and a fresh memory, as a line from now on says. */
  async untilSteady(timeoutMs = 300_000): Promise<FleetReport> {
    const sinceMs = sharedMs();
    return await this.until((report) => report.atMs > sinceMs && this.#isSteady(report), timeoutMs);
  }

  /** Waits for a line that `check` is true of, and returns it. */
  async until(check: (report: FleetReport) => boolean, timeoutMs = 120_000): Promise<FleetReport> {
    const options = { timeoutMs, intervalMs: 50 };
    return await eventually(() => {
      const { latest } = this;
      if (check(latest)) return latest;
      throw new Error(`the services say ${JSON.stringify(latest)}`);
    }, options);
  }

  /** Ends the load and waits until every call was answered. The services go on listening. */
  async endLoad(): Promise<FleetReport> {
    process.kill(this.child.pid, "SIGTERM");
    return await this.until(({ isIdle }) => isIdle);
  }

  #isSteady({ streaming, fresh }: FleetReport): boolean {
    return Math.min(streaming, fresh) === this.options.services;
  }
}

/** Writes a time for people. */
export function formatSeconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
