import { systemClock } from "#server/base/clock.js";
import { silentLog } from "#server/base/log.js";
import { resolveLimits } from "#server/configuration/limits.js";
import { OverloadControl } from "#server/overload/overload-control.js";
import { Authentication } from "#server/rpc/auth/authentication.js";
import { DeniedCallAuditor } from "#server/rpc/auth/denied-call-auditor.js";
import { StreamReauthorizer } from "#server/rpc/auth/stream-reauthorizer.js";
import { AdmissionControl } from "#server/rpc/pipeline/admission-control.js";
import type { PipelineContext } from "#server/rpc/pipeline/pipeline-context.js";

/**
 * Builds the context for handlers that a test serves without an authority. It has no callers and
 * the default limits, and does not record denied calls.
 */
export function createCallContext(overrides: Partial<PipelineContext> = {}): PipelineContext {
  const { claims: connections, shedder: overload } = new OverloadControl(
    resolveLimits({}, { hasCallers: false }),
    systemClock,
    () => 0,
  );
  const authentication = new Authentication(() => undefined);
  const trail = { appendDenied: () => Promise.resolve() };
  return {
    clock: systemClock,
    log: silentLog,
    admission: new AdmissionControl({ authentication, connections, shedder: overload }),
    reauthorizer: new StreamReauthorizer(),
    deniedCalls: new DeniedCallAuditor({
      clock: systemClock,
      log: silentLog,
      authentication,
      trail,
    }),
    reportedMismatches: new DeniedCallAuditor({
      clock: systemClock,
      log: silentLog,
      authentication,
      trail,
    }),
    meter: { finished: () => undefined },
    ...overrides,
  };
}
