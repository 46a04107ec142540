import { systemClock } from "../../base/clock.js";
import { ConfigurationFileError } from "../../configuration/read-file.js";
import type { AuditLimits } from "../../store/audit-trail.js";
import { inspectRedis } from "../../store/redis/doctor/inspect-redis.js";
import { CommandError, EXIT } from "../common/exit.js";
import { type Printer, warn } from "../common/print.js";
import { readConfigured, type RedisSettings, withRedisSettings } from "../common/redis-settings.js";

export async function examineRedis(isStrict: boolean, print: Printer): Promise<void> {
  const findings = await withRedisSettings((settings) => {
    const { url, credentials, namespace, noAudit, redisSafety } = settings;
    return inspectRedis({
      ...{ url, credentials, namespace, noAudit, ...redisSafety },
      ...readAuditLimits(settings),
      clock: systemClock,
    });
  });
  print.list(
    ["level", "check", "detail"],
    findings.map(({ level, check, detail }) => ({ level, check, detail })),
  );
  const failing = findings.filter(
    ({ level, isAdvice = false }) =>
      level === "refuse" || (level === "warn" && isStrict && !isAdvice),
  );
  if (failing.length > 0) {
    const names = [...new Set(failing.map(({ check }) => check))];
    throw new CommandError(
      EXIT.failed,
      `Redis failed these checks: ${names.join(", ")}. See the findings for details.`,
    );
  }
}

/** The doctor must also work on a machine that lacks the authority's configuration files. */
function readAuditLimits(settings: RedisSettings): Partial<AuditLimits> {
  try {
    const { auditEvents, auditRetentionMs } = readConfigured(settings);
    return { auditLength: auditEvents, auditRetentionMs };
  } catch (error) {
    if (!(error instanceof ConfigurationFileError)) throw error;
    warn("COATCHECK_CONFIG cannot be read, so the check history assumes the default limits");
    return {};
  }
}
