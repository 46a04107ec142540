import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import type { DeniedCallAuditor } from "../auth/denied-call-auditor.ts";
import type { StreamReauthorizer } from "../auth/stream-reauthorizer.ts";
import type { AdmissionControl } from "./admission-control.ts";
import type { CallMeter } from "./call-meter.ts";
import type { CallTracer } from "./call-tracer.ts";

/** The dependencies that all calls of all services share. */
export interface PipelineContext {
  /** Must be the system clock, because grpc-js computes deadlines with it. */
  readonly clock: Clock;
  readonly log: Log;
  /** Decides which calls reach their handlers. */
  readonly admission: AdmissionControl;
  /** Ends open streams when their caller's permissions change. */
  readonly reauthorizer: StreamReauthorizer;
  /** Audits calls that failed authentication or authorization. */
  readonly deniedCalls: DeniedCallAuditor;
  /**
   * Audits the binding mismatches that SDKs report. It has a separate queue from `deniedCalls`, so that
   * a flood of one kind cannot crowd out the other.
   */
  readonly reportedMismatches: DeniedCallAuditor;
  /** Counts finished calls. */
  readonly meter: CallMeter;
  /** Traces unary calls. Undefined if traces are not exported. */
  readonly tracer?: CallTracer | undefined;
}
