import type { ReplicaDeclaration } from "../connection/replica-declaration.ts";
import { declaredWindowOf, replicasNeeded } from "../connection/stale-primary.ts";
import { type Finding, ok, refuse, tooFewReplicas, warn } from "./finding.ts";
import type { NodeState } from "./node-state.ts";

const NO_BOUND = "so revocations report no time limit";

/** Compares a primary with the declared Redis replicas (P-122). */
export function checkDeclaration(
  state: NodeState,
  declaration: ReplicaDeclaration,
  hasSentinels: boolean,
): Finding {
  const { declared, seen, isExceeded } = declaration;
  const { total, required, maxLagMs, temporary = 0 } = declared;
  const setting = `COATCHECK_REDIS_REPLICAS is ${total}${temporary > 0 ? ` plus ${temporary} temporary` : ""}`;
  if (isExceeded) {
    const detail =
      `${setting}, but a primary was seen with ${seen}, ${NO_BOUND}. Correct the variable or ` +
      "remove the extra Redis replicas, and then restart the authority. If maintenance adds " +
      "a replica, set COATCHECK_REDIS_TEMPORARY_REPLICAS=1";
    return refuse("replicas", detail);
  }
  const stalePrimaryWindowMs = declaredWindowOf(state, declaration, hasSentinels);
  if (declaration.permitted === 0) {
    if (stalePrimaryWindowMs === 0) return ok("replicas", `${setting}, and none is connected`);
    const detail =
      `${setting}, but this node took over another primary's data (master_replid2 is set), ` +
      `${NO_BOUND} until repl-backlog-ttl has passed. Check that the old primary has stopped`;
    return warn("replicas", detail);
  }
  const online = `Redis replicas online: ${state.lagsMs.length}, required: ${required}`;
  const silent = state.lagsMs.filter((lagMs) => lagMs > maxLagMs).length;
  if (state.lagsMs.length - silent < required) {
    const lagging = silent === 0 ? "" : `, silent for more than COATCHECK_REDIS_MAX_LAG: ${silent}`;
    const detail =
      `${setting}, but too few follow this primary (${online}${lagging}), so the authority ` +
      "does not use it. Check the Redis replicas";
    return tooFewReplicas(detail);
  }
  const needed = replicasNeeded(total, !hasSentinels);
  return stalePrimaryWindowMs < Infinity
    ? ok(
        "replicas",
        `${setting} (${online}), so the authority stops using a replaced primary within ` +
          `${stalePrimaryWindowMs} ms`,
      )
    : warn(
        "replicas",
        `${setting}, and a replaced primary can keep the ${required} that the authority ` +
          `requires, ${NO_BOUND}. Set COATCHECK_REDIS_MIN_REPLICAS to ${needed}`,
      );
}

/** The durable services block CONFIG, so a node that permits it is probably an ordinary Redis. */
export function checkDurability({ config }: NodeState): Finding {
  const setting = "COATCHECK_REDIS_DURABILITY is synchronous";
  return config.has("appendonly")
    ? warn(
        "replicas",
        `${setting}, but this node permits CONFIG GET, as a self-managed Redis does. If it is ` +
          "one, a failover can lose revocations and exceed the stated bound. Unset the variable",
      )
    : ok("replicas", `${setting}, so the service is trusted to stop a replaced primary`);
}
