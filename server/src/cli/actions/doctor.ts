import type { Chain } from "../../base/certificate-expiry.ts";
import { systemClock } from "../../base/clock.ts";
import { evictionNotice } from "../../configuration/environment/eviction-notice.ts";
import { ConfigurationFileError } from "../../configuration/read-file.ts";
import type { AuditLimits } from "../../store/audit-trail.ts";
import { advise, type Finding, preventsStart } from "../../store/redis/doctor/finding.ts";
import { inspectRedis } from "../../store/redis/doctor/inspect-redis.ts";
import type { ConnectionOptions } from "../common/credentials.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { type Printer, warn } from "../common/print.ts";
import { readConfigured, type RedisSettings, withRedisSettings } from "../common/redis-settings.ts";
import { checkCertificates } from "./doctor-certificates.ts";

/** The TLS files with which this command line would call an authority. */
type CallerFiles = Pick<ConnectionOptions, "cert" | "ca">;

export async function examineRedis(
  isStrict: boolean,
  caller: CallerFiles,
  print: Printer,
): Promise<void> {
  const { findings, dangerousRedis } = await withRedisSettings(async (settings) => ({
    findings: await inspect(settings, caller),
    dangerousRedis: settings.dangerousRedis,
  }));
  print.list(
    ["level", "check", "detail"],
    findings.map(({ level, check, detail }) => ({ level, check, detail })),
  );
  const failing = findings.filter(
    ({ level, isAdvice = false }) =>
      level === "refuse" || (level === "warn" && isStrict && !isAdvice),
  );
  if (failing.length > 0) {
    const blockers = dangerousRedis ? [] : findings.filter(preventsStart);
    const refusal =
      blockers.length === 0
        ? ""
        : ` An instance with these settings refuses to start because of: ${namesOf(blockers)}.`;
    throw new CommandError(
      EXIT.failed,
      `Redis failed these checks: ${namesOf(failing)}. See the findings for details.${refusal}`,
    );
  }
}

function namesOf(findings: readonly Finding[]): string {
  return [...new Set(findings.map(({ check }) => check))].join(", ");
}

async function inspect(settings: RedisSettings, caller: CallerFiles): Promise<readonly Finding[]> {
  const { url, credentials, namespace, noAudit, journalPath, redisSafety, tls, redisLogin } =
    settings;
  const files = [
    [tls?.certPath, tls?.clientCaPath],
    [redisLogin.certPath, redisLogin.caPath],
    [caller.cert, caller.ca],
  ] as const;
  const served: Chain[] = [];
  try {
    const findings = await inspectRedis({
      ...{ url, namespace, noAudit, journalPath, ...redisSafety },
      ...readAuditLimits(settings),
      credentials: () => ({ ...credentials(), onHandshake: ({ chain }) => served.push(chain) }),
      clock: systemClock,
    });
    const eviction = evictionNotice(settings);
    return [
      ...findings,
      ...checkCertificates(files, served, systemClock.wallMs()),
      ...(eviction === undefined ? [] : [advise("idle-eviction", eviction)]),
    ];
  } catch (error) {
    // An expired certificate may be the reason why Redis is unreachable.
    for (const { level, detail } of checkCertificates(files, served, systemClock.wallMs())) {
      if (level === "warn") warn(detail);
    }
    throw error;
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
