import type { Child } from "../process/child.ts";
import { eventually } from "../time/eventually.ts";

export interface FleetOptions {
  /** The gRPC target of the authority instances. */
  readonly target: string;
  readonly services: number;
  /** The sessions that each of the services validates. */
  readonly sessions: number;
  readonly validationsPerSecond: number;
  /** Each creates a session, validates it, revokes it, and validates it once more. */
  readonly loginsPerSecond: number;
}

/** A line of the fleet's output. Counters are totals over all services since the process started. */
export interface FleetReport {
  readonly atMs: number;
  /** True once the load has stopped and all its calls have completed. */
  readonly isIdle: boolean;
  readonly services: number;
  /** The services with an open stream. */
  readonly streaming: number;
  /** The services with a valid cache lease. */
  readonly fresh: number;
  readonly streamsOpened: number;
  readonly resets: number;
  /** Validations by result. */
  readonly valid: number;
  readonly invalid: number;
  readonly unavailable: number;
  /** Cache hits. */
  readonly hits: number;
  /** The start time of the last validation that returned "valid". */
  readonly lastValidAtMs: number;
  /** The revocations that returned OK. */
  readonly revoked: number;
  /** The fewest and the most revocation events that any service received. */
  readonly receivedMin: number;
  readonly receivedMax: number;
  /** The median time from a revocation call until a service received it, since the last report. */
  readonly receivedAfterMs: number | null;
  /** Counts of logins with a failed step or a wrong result, by error message. */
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

/** A process with many SDK clients. Its entry is test/guarantee/crowd/services-process.ts. */
export class ServiceFleet {
  readonly child: Child;
  readonly options: FleetOptions;

  constructor(child: Child, options: FleetOptions) {
    this.child = child;
    this.options = options;
  }

  get reports(): readonly FleetReport[] {
    const lines = this.child.stdout.split("\n").slice(0, -1);
    return lines.map((line) => JSON.parse(line) as FleetReport);
  }

  /** Throws if there is no report yet. */
  get latest(): FleetReport {
    return lastJsonLine(this.child) as FleetReport;
  }

  /** The time of the last report after `sinceMs` in which a service lacked a stream or a lease. */
  unsteadyUntilMs(sinceMs: number): number {
    const unsteady = this.reports.filter((report) => !this.#isSteady(report));
    return Math.max(sinceMs, ...unsteady.map(({ atMs }) => atMs));
  }

  /** Waits for a new report in which every service has a stream and a valid lease. */
  async untilSteady(timeoutMs = 300_000): Promise<FleetReport> {
    const sinceMs = sharedMs();
    return await this.until((report) => report.atMs > sinceMs && this.#isSteady(report), timeoutMs);
  }

  /** Waits for a report that satisfies `check`, and returns it. */
  async until(check: (report: FleetReport) => boolean, timeoutMs = 120_000): Promise<FleetReport> {
    const options = { timeoutMs, intervalMs: 50 };
    return await eventually(() => {
      const { latest } = this;
      if (check(latest)) return latest;
      throw new Error(`the services say ${JSON.stringify(latest)}`);
    }, options);
  }

  /** Stops the load and waits for its calls to complete. The watch streams stay open. */
  async endLoad(): Promise<FleetReport> {
    process.kill(this.child.pid, "SIGTERM");
    return await this.until(({ isIdle }) => isIdle);
  }

  #isSteady({ streaming, fresh }: FleetReport): boolean {
    return Math.min(streaming, fresh) === this.options.services;
  }
}

export function formatSeconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
