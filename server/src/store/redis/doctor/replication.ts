import { readRequirement } from "../connection/replica-proofs.ts";
import { replicasNeeded } from "../connection/stale-primary.ts";
import {
  CONFIG_UNREADABLE,
  configSet,
  type Finding,
  ok,
  refuse,
  tooFewReplicas,
  unreadable,
  unreported,
  USE_VOTES,
  warn,
} from "./finding.ts";
import type { NodeState } from "./node-state.ts";

/** Requires the node to be a primary, because a Redis replica cannot store revocations. */
export function checkRole({ info }: NodeState): Finding {
  const role = info.get("role");
  if (role === undefined) return refuse("role", unreported("the role of this Redis node"));
  return role === "master"
    ? ok("role", "this Redis node is a primary")
    : refuse(
        "role",
        `this Redis node is not a primary (its role is ${role}), so it cannot store sessions ` +
          "or revocations. Point COATCHECK_REDIS_URL at the primary",
      );
}

/**
 * Returns a failure if the primary rejects writes because of its own `min-replicas-to-write`. INFO
 * has `min_slaves_good_slaves` only while that setting is in force, so a count of 0 is too low even
 * if the setting cannot be read.
 */
export function findReplicaShortage({ info, config, replicas }: NodeState): Finding | undefined {
  const goodReplicas = info.get("min_slaves_good_slaves");
  if (goodReplicas === undefined || info.get("role") !== "master") return undefined;
  const required = readRequirement(config)?.replicas;
  if (Number(goodReplicas) >= (required ?? 1)) return undefined;
  return tooFewReplicas(
    `min-replicas-to-write is ${required ?? "at least 1"}, but too few Redis replicas follow ` +
      `this primary (connected: ${replicas}, online and within min-replicas-max-lag: ` +
      `${goodReplicas}), so calls fail with NOREPLICAS. Check the Redis replicas. A single node needs the value 0`,
  );
}

/** Warns if `min-replicas-to-write` is too low to stop a replaced primary after a failover. */
export function checkReplicas(state: NodeState): Finding {
  const { info, config, replicas, isConfigDenied, isEnterprise = false } = state;
  if (isEnterprise) {
    const detail =
      "Redis Enterprise hides its Redis replicas, so a failover has no staleness bound";
    return warn("replicas", detail);
  }
  if (!info.has("connected_slaves")) {
    return warn("replicas", unreported("the number of Redis replicas"));
  }
  if (replicas === 0) {
    return ok(
      "replicas",
      info.get("repl_backlog_active") === "0"
        ? "no Redis replica is connected, so no failover can lose a revocation"
        : "no Redis replica is connected, but a replica or a backup was connected recently. If " +
            "this Redis never has replicas, set COATCHECK_REDIS_REPLICAS=0",
    );
  }
  const connected = `connected Redis replicas: ${replicas}`;
  if (!config.has("min-replicas-to-write") || !config.has("min-replicas-max-lag")) {
    return unreadable(
      "replicas",
      `min-replicas-to-write is unknown ${CONFIG_UNREADABLE}, so revocations report no time ` +
        `limit. ${USE_VOTES}. Without three instances: Set COATCHECK_REDIS_REPLICAS to the number ` +
        `of replicas (${connected}). Losing any Redis node then stops the service`,
      isConfigDenied,
    );
  }
  const minimum = readRequirement(config)?.replicas ?? 0;
  const needed = replicasNeeded(replicas, info.get("cluster_enabled") === "1");
  const setting =
    minimum === 0
      ? "min-replicas-to-write or min-replicas-max-lag is 0"
      : `min-replicas-to-write is ${minimum}`;
  if (minimum >= needed) return ok("replicas", `${setting} (${connected})`);
  const lag = minimum === 0 ? ", and keep min-replicas-max-lag above 0" : "";
  const caveat =
    needed < replicas
      ? "That value needs a Sentinel on each Redis host"
      : "Losing any Redis node then stops the service";
  return warn(
    "replicas",
    `${setting} (${connected}), so after a failover the old primary may keep accepting ` +
      `revocations that are then lost. ${USE_VOTES}. Without three instances: ` +
      `${configSet("min-replicas-to-write", needed)}, on every node${lag}. ${caveat}`,
  );
}
