import type { Clock } from "../../../base/clock.ts";
import { AUDIT_LENGTH, AUDIT_RETENTION_MS, type AuditLimits } from "../../audit-trail.ts";
import { DatabaseError } from "../connection/database.ts";
import type { RedisCredentials } from "../connection/login.ts";
import { isForbidden, refusedCommand } from "../connection/redis-error.ts";
import { parseRedisUrl, type RedisTarget } from "../connection/redis-url.ts";
import { TrustMode } from "../connection/trust-mode.ts";
import { withClient } from "../connection/with-client.ts";
import { JournalDirectory } from "../journal/journal-directory.ts";
import { createKeySpace } from "../scripts/keys.ts";
import type { ScriptClient } from "../scripts/script-loader.ts";
import { inspectPermissions } from "./access.ts";
import { inspectAuditTrail } from "./audit-trail.ts";
import { inspectCapacity } from "./capacity.ts";
import { inspectTimeAhead } from "./clock.ts";
import { type Finding, refuse } from "./finding.ts";
import { inspectNodes } from "./inspect-nodes.ts";
import { inspectTimesToLive } from "./memory.ts";
import { adviseOnReplicas } from "./redundancy.ts";
import { shakeHandsWithReplicas } from "./replica-certificates.ts";
import { inspectSentinels } from "./sentinels.ts";
import { checkSingleLoss } from "./single-loss.ts";
import { inspectSchema } from "./version.ts";
import { inspectVoters, type VoteSettings } from "./voters.ts";

/*
 * Checks whether a Redis is safe for storing sessions (S-36 to S-38), without changing its data. A
 * setting that the user may not read produces a warning, because it cannot be assumed to be
 * correct.
 */

/** The Redis to inspect, and the namespace of Coatcheck's data in it. */
interface InspectOptions extends Partial<AuditLimits>, VoteSettings {
  readonly url: string;
  readonly namespace: string;
  readonly clock: Clock;
  readonly credentials?: (() => RedisCredentials) | undefined;
  /** True if the authority writes no audit trail, and needs no permissions for it. */
  readonly noAudit?: boolean | undefined;
  /** The names of the checks whose failure is only a warning. */
  readonly skippedChecks?: readonly string[];
  /** The directory of the instance's revocation journal, if it has one. */
  readonly journalPath?: string | undefined;
}

/** Inspects a Redis and returns the findings. The checks of settings run once per primary. */
export async function inspectRedis(options: InspectOptions): Promise<readonly Finding[]> {
  const target = parseRedisUrl(options.url);
  try {
    return await withClient(target, options.credentials, (client) =>
      inspectAll(client, target, options),
    );
  } catch (error) {
    if (error instanceof DatabaseError) return [refuse("database", error.message)];
    throw error;
  }
}

async function inspectAll(
  client: ScriptClient,
  target: RedisTarget,
  options: InspectOptions,
): Promise<readonly Finding[]> {
  const { namespace, clock, noAudit, skippedChecks, journalPath } = options;
  const keys = createKeySpace(namespace);
  const { auditLength = AUDIT_LENGTH, auditRetentionMs = AUDIT_RETENTION_MS } = options;
  const findings: Finding[] = [];
  const mode = new TrustMode(target, options);
  const journal =
    journalPath === undefined ? undefined : new JournalDirectory(journalPath, namespace);
  try {
    const sentinels =
      target.kind === "sentinel" ? await inspectSentinels(target, options.credentials) : undefined;
    const knownReplicas = sentinels?.knownReplicas;
    const nodes = await inspectNodes({
      client,
      target,
      clock,
      mode,
      keys,
      journal,
      knownReplicas,
      skippedChecks,
    });
    if (nodes.errors.length > 0) throw nodes.errors[0];
    findings.push(...(await adviseOnReplicas(nodes.findings, { client, mode }, knownReplicas)));
    await shakeHandsWithReplicas(target, nodes.states, options.credentials);
    const voters = await inspectVoters(client, keys, options);
    const areAllVoting = voters.every(({ level }) => level === "ok");
    findings.push(...voters, ...(sentinels === undefined ? [] : [sentinels.finding]));
    findings.push(checkSingleLoss({ target, mode, states: nodes.states, sentinels, areAllVoting }));
    findings.push(await inspectSchema(client, keys));
    findings.push(
      ...(await inspectCapacity({ client, keys, mode }, { auditLength, auditRetentionMs })),
    );
    findings.push(await inspectTimeAhead(client, keys));
    findings.push(await inspectTimesToLive(client, namespace));
    findings.push(await inspectAuditTrail(client, { keys, clock }));
  } catch (error) {
    if (!isForbidden(error)) throw error;
    findings.push(
      refuse(
        "incomplete",
        `the remaining checks were skipped because Redis refused ${refusedCommand(error) ?? "a command"}. ` +
          "Fix the other findings, and run the doctor again",
      ),
    );
  }
  const user = target.username;
  return [...findings, ...(await inspectPermissions({ client, keys, mode, user, noAudit }))];
}
