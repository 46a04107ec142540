import { status } from "@grpc/grpc-js";

import { Durations } from "./durations.ts";

/** A call that has ended, successfully or not. */
interface FinishedCall {
  /**
   * The method as `package.Service/Method`. Only known methods are counted, to bound the label set.
   */
  readonly method: string;
  readonly durationMs: number;
  readonly code: status;
  /** The reason for the failure, or undefined if the call succeeded. */
  readonly reason: string | undefined;
}

const CREATE = "coatcheck.v1.SessionService/CreateSession";

/** The status codes that count as a rejected session, unless the reason is `SUPERSEDED_RETRY`. */
const REFUSALS: ReadonlySet<status> = new Set([
  status.RESOURCE_EXHAUSTED,
  status.FAILED_PRECONDITION,
]);
const SUPERSEDED_RETRY = "REQUEST_SUPERSEDED";

/** Counts calls by how they ended, and how long they took. */
export class CallStatistics {
  readonly durations = new Durations();
  /** Failed calls: reasons by method. */
  readonly failures = new Map<string, Map<string, number>>();
  /** CreateSession calls refused because of a limit, a policy or a full store, by reason. */
  readonly rejected = new Map<string, number>();

  /** Counts one call. */
  finished({ method, durationMs, code, reason }: FinishedCall): void {
    this.durations.add(method, status[code], durationMs);
    if (reason === undefined) {
      return;
    }
    const reasons = this.failures.get(method) ?? new Map<string, number>();
    this.failures.set(method, reasons);
    countOne(reasons, reason);
    if (method === CREATE && REFUSALS.has(code) && reason !== SUPERSEDED_RETRY) {
      countOne(this.rejected, reason);
    }
  }
}

function countOne(counts: Map<string, number>, name: string): void {
  counts.set(name, (counts.get(name) ?? 0) + 1);
}
