import { systemClock } from "#server/base/clock.ts";
import { silentLog } from "#server/base/log.ts";
import { resolveLimits } from "#server/configuration/limits.ts";
import { OverloadControl } from "#server/overload/overload-control.ts";
import { Authentication } from "#server/rpc/auth/authentication.ts";
import { DeniedCallAuditor } from "#server/rpc/auth/denied-call-auditor.ts";
import { StreamReauthorizer } from "#server/rpc/auth/stream-reauthorizer.ts";
import { AdmissionControl } from "#server/rpc/pipeline/admission-control.ts";
import type { PipelineContext } from "#server/rpc/pipeline/pipeline-context.ts";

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
