import { readDemand } from "../link/replica-proofs.js";
import { type Finding, ok, refuse, warn } from "./finding.js";
import type { NodeState } from "./node-state.js";
import { replicasNeeded } from "./replaced-window.js";

/** Judges the node's role: a replica takes no revocations. */
export function judgeRole({ info }: NodeState): Finding {
  const role = info.get("role") ?? "unknown";
  return role === "master" ? ok("role", "primary") : refuse("role", `${role}: not a primary`);
}

/** Judges what a failover to a replica can lose. */
export function judgeReplicas({ info, config }: NodeState): Finding {
  const replicas = Number(info.get("connected_slaves") ?? 0);
  if (replicas === 0) {
    return ok("replicas", "none: no failover can lose a revocation");
  }
  const least = readDemand(config)?.replicas ?? 0;
  const needed = replicasNeeded(replicas, info.get("cluster_enabled") === "1");
  const detail = `${replicas}, at least ${least} to write`;
  if (least >= needed) return ok("replicas", detail);
  return warn(
    "replicas",
    least === 0
      ? `${replicas} without min-replicas-to-write: a failover can lose revocations`
      : `${detail}: a primary that was replaced may keep as many; min-replicas-to-write should be ${needed}`,
  );
}
