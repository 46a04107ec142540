import type { Clock } from "../../base/clock.js";
import type { Log } from "../../base/log.js";
import type { AdmissionControl } from "../admission/admission-control.js";
import type { DeniedCalls } from "../admission/denied-calls.js";
import type { StreamGrants } from "../admission/stream-grants.js";
import type { CallMeter } from "./call-meter.js";
import type { CallTracer } from "./call-tracer.js";

/** The parts that every call of every service shares. */
export interface CallEnvironment {
  /** The clock that grpc-js counts deadlines by, so the system's. */
  readonly clock: Clock;
  readonly log: Log;
  /** Decides which calls reach their handlers. */
  readonly admission: AdmissionControl;
  /** Ends streams whose callers may no longer have them. */
  readonly grants: StreamGrants;
  /** Records the calls that were refused because of who called. */
  readonly denied: DeniedCalls;
  /** Records what caches refused: in room of its own, so that neither hides the other. */
  readonly reported: DeniedCalls;
  /** Counts finished calls. */
  readonly meter: CallMeter;
  /** Traces unary calls; undefined: no traces are exported. */
  readonly tracer?: CallTracer | undefined;
}
