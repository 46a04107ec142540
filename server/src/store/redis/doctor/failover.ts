import { codeOf, type JournalDirectory } from "../journal/journal-directory.ts";
import { advise, type Finding, refuse } from "./finding.ts";
import type { InspectedNodes } from "./inspect-nodes.ts";
import type { NodeState } from "./node-state.ts";
import { readSchemas } from "./version.ts";

const UNBOUNDED =
  "this Redis has a replica and no safeguard, so after a failover an instance can accept revoked " +
  "sessions without a time limit";

const SAFEGUARDS =
  "Let three instances with journals vote (COATCHECK_VOTER and COATCHECK_REQUIRE_VOTES), require " +
  "the Redis replicas (min-replicas-to-write) or declare them (COATCHECK_REDIS_REPLICAS), as " +
  "docs/reference/redis-failover.md describes";

/**
 * Fails the first start of a deployment whose failover would have no staleness bound. Any later
 * start gets only advice, so that adding a Redis replica never blocks a restart.
 */
export async function inspectFailover(
  state: NodeState,
  inspected: InspectedNodes,
): Promise<readonly Finding[]> {
  const { mode, knownReplicas = 0, skippedChecks = [] } = inspected;
  if (state.replicas + knownReplicas === 0 || !mode.lacksSafeguard(state)) return [];
  // The advice would tell the operator to set what is already set.
  if (skippedChecks.includes("failover") || (await isNew(inspected))) {
    return [refuse("failover", `${UNBOUNDED}. ${SAFEGUARDS}`)];
  }
  const detail =
    `${UNBOUNDED}. This deployment is not new, so its instances start. If Redis loses its ` +
    `data, an instance without a journal refuses to start. ${SAFEGUARDS}. Or accept the risk by ` +
    "adding failover to COATCHECK_REDIS_SKIP_CHECKS";
  return [advise("failover", detail)];
}

/** True if neither Redis nor the journal shows that an instance has served. */
async function isNew({ client, keys, journal, hasServed }: InspectedNodes): Promise<boolean> {
  if (hasServed === true || (await readSchemas(client, keys)).length > 0) return false;
  return journal === undefined || (await isUnused(journal));
}

/**
 * An instance that never reached Redis leaves files too, but only one that has read the log records
 * a deployment id. A journal that cannot be read may have one.
 */
async function isUnused(journal: JournalDirectory): Promise<boolean> {
  const scan = await journal.scan().catch(codeOf);
  if (typeof scan === "string") return scan === "ENOENT";
  return scan.state.deploymentIds.length === 0 && scan.unreadable.length === 0;
}
