import type { ReplicaDeclaration } from "../connection/replica-declaration.js";
import { declaredRequirement } from "../connection/replica-proofs.js";
import { type Finding, ok, refuse, tooFewReplicas, warn } from "./finding.js";
import type { NodeState } from "./node-state.js";
import { replicasNeeded, wasPromoted } from "./stale-primary.js";

/** The `replicas` finding of one primary, and the bound that follows from it. */
export interface Verdict {
  readonly finding: Finding;
  /** How long a replaced primary may keep responding, in ms. Infinity means unbounded. */
  readonly stalePrimaryWindowMs: number;
}

const NO_BOUND = "so revocations report no time limit";

/**
 * Compares a primary with the declared Redis replicas (P-122).
 *
 * The bound comes from the declaration alone, even if Redis's own settings are readable and
 * stricter, because another authority instance may be unable to read them.
 */
export function checkDeclaration(
  state: NodeState,
  declaration: ReplicaDeclaration,
  hasSentinels: boolean,
): Verdict {
  const { declared, seen, isExceeded } = declaration;
  const { total, required, maxLagMs, temporary = 0 } = declared;
  if (declared.isDurable === true)
    return { finding: checkDurability(state), stalePrimaryWindowMs: 0 };
  const setting = `COATCHECK_REDIS_REPLICAS is ${total}${temporary > 0 ? ` plus ${temporary} temporary` : ""}`;
  if (isExceeded) {
    const detail =
      `${setting}, but a primary was seen with ${seen}, ${NO_BOUND}. Correct the variable or ` +
      "remove the extra Redis replicas, and then restart the authority";
    return { finding: refuse("replicas", detail), stalePrimaryWindowMs: Infinity };
  }
  const requirement = declaredRequirement(declaration);
  if (requirement === undefined) {
    if (!wasPromoted(state)) {
      return {
        finding: ok("replicas", `${setting}, and none is connected`),
        stalePrimaryWindowMs: 0,
      };
    }
    const detail =
      `${setting}, but this node took over another primary's data (master_replid2 is set), ` +
      `${NO_BOUND} until repl-backlog-ttl has passed. Check that the old primary has stopped`;
    return { finding: warn("replicas", detail), stalePrimaryWindowMs: Infinity };
  }
  // Only Sentinels on the Redis hosts rule out that the old primary keeps all other replicas.
  const needed = Math.min(total, replicasNeeded(total, !hasSentinels));
  const stalePrimaryWindowMs = required >= needed ? requirement.stalePrimaryWindowMs : Infinity;
  const online = `Redis replicas online: ${state.lagsMs.length}, required: ${required}`;
  const silent = state.lagsMs.filter((lagMs) => lagMs > maxLagMs).length;
  if (state.lagsMs.length - silent < required) {
    const lagging = silent === 0 ? "" : `, silent for more than COATCHECK_REDIS_MAX_LAG: ${silent}`;
    const detail =
      `${setting}, but too few follow this primary (${online}${lagging}), so the authority ` +
      "does not use it. Check the Redis replicas";
    return { finding: tooFewReplicas(detail), stalePrimaryWindowMs };
  }
  const finding =
    required >= needed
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
  return { finding, stalePrimaryWindowMs };
}

/** The durable services block CONFIG, so a node that permits it is probably an ordinary Redis. */
function checkDurability({ config }: NodeState): Finding {
  const setting = "COATCHECK_REDIS_DURABILITY is synchronous";
  return config.has("appendonly")
    ? warn(
        "replicas",
        `${setting}, but this node permits CONFIG GET, as a self-managed Redis does. If it is ` +
          "one, a failover can lose revocations and exceed the stated bound. Unset the variable",
      )
    : ok("replicas", `${setting}, so the service is trusted to stop a replaced primary`);
}
