import { systemClock } from "#server/base/clock.js";
import { silentLog } from "#server/base/log.js";
import { resolveLimits } from "#server/configuration/limits.js";
import { Guards } from "#server/overload/guards.js";
import { Authentication } from "#server/rpc/auth/authentication.js";
import { DeniedCalls } from "#server/rpc/auth/denied-calls.js";
import { StreamGrants } from "#server/rpc/auth/stream-grants.js";
import { AdmissionControl } from "#server/rpc/pipeline/admission-control.js";
import type { CallEnvironment } from "#server/rpc/pipeline/call-environment.js";

/**
 * Builds what calls share, for handlers that a test serves without an authority: no callers
 * are configured, the limits are the defaults, and refused calls are recorded nowhere.
 */
export function callEnvironment(overrides: Partial<CallEnvironment> = {}): CallEnvironment {
  const { claims: connections, overload } = new Guards(
    resolveLimits({}, { hasCallers: false }),
    systemClock,
    () => 0,
  );
  const authentication = new Authentication(() => undefined);
  const trail = { appendDenied: () => Promise.resolve() };
  return {
    clock: systemClock,
    log: silentLog,
    admission: new AdmissionControl({ authentication, connections, overload }),
    grants: new StreamGrants(),
    denied: new DeniedCalls({ clock: systemClock, log: silentLog, authentication, trail }),
    reported: new DeniedCalls({ clock: systemClock, log: silentLog, authentication, trail }),
    meter: { finished: () => undefined },
    ...overrides,
  };
}
