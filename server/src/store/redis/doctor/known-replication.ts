import type { Redis } from "ioredis";

import { wasPromoted } from "../connection/stale-primary.ts";
import type { InspectedNodes } from "./inspect-nodes.ts";
import { ifRefused, type NodeState } from "./node-state.ts";
import { countKnownToCluster } from "./redundancy.ts";

/**
 * True if the node takes part in replication, even if its peers are down at the moment, as during a
 * failover. A backlog alone does not show that: `redis-cli --rdb` leaves one, and Redis creates one
 * when it loads a snapshot of a former primary.
 */
export async function takesPartInReplication(
  node: Redis,
  state: NodeState,
  inspected: InspectedNodes,
): Promise<boolean> {
  const { info, replicas, isEnterprise = false } = state;
  const { mode, target, knownReplicas, skippedChecks = [] } = inspected;
  // Redis Enterprise hides whether it has replicas.
  if (replicas > 0 || info.get("role") === "slave" || isEnterprise) return true;
  if (mode.declaration !== undefined) return mode.declaration.declared.total > 0;
  // These settings exist for a failover. INFO has the field only with min-replicas-to-write.
  if (mode.needsVotes || info.has("min_slaves_good_slaves")) return true;
  if (skippedChecks.includes("failover") && hasBacklog(state)) return true;
  // A snapshot also restores the id of a former primary, but only a replica receives such bytes.
  if (wasPromoted(state) && Number(info.get("total_net_repl_input_bytes")) !== 0) return true;
  if (target.kind === "sentinel") return knownReplicas !== 0;
  if (info.get("cluster_enabled") !== "1") return false;
  const nodes = await node.cluster("NODES").then(String, ifRefused);
  // Without that permission, the backlog is the only trace of a Redis replica that is down.
  return nodes === undefined ? hasBacklog(state) : countKnownToCluster(nodes) > 0;
}

/** Redis keeps its backlog for `repl-backlog-ttl` after the last replica has left. */
export function hasBacklog({ info }: NodeState): boolean {
  return info.get("repl_backlog_active") === "1";
}
