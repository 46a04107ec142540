import type { ReplicaDeclaration } from "./replica-declaration.ts";
import { declaredRequirement, readRequirement } from "./replica-proofs.ts";

/** A primary's replication, as INFO and CONFIG GET report it. */
export interface PrimaryState {
  readonly info: ReadonlyMap<string, string>;
  /** A missing setting is unknown, and may have any value. */
  readonly config: ReadonlyMap<string, string>;
  /** The number of connected Redis replicas. */
  readonly replicas: number;
  /** For each of those that has finished synchronizing, how long it has been silent, in ms. */
  readonly lagsMs: readonly number[];
  /** True for Redis Enterprise, whose settings only the provider's console changes. */
  readonly isEnterprise?: boolean;
}

/**
 * Returns how long a primary may keep responding after a failover has replaced it, in ms. The
 * result is 0 if no Redis replica can replace it, and Infinity if there is no bound or the settings
 * cannot be read.
 *
 * If `min-replicas-to-write` is high enough, the bound comes from the proofs in
 * replica-proofs.ts. Otherwise only a cluster has a bound: a primary that cannot reach
 * the majority of primaries stops serving, timed by its own clock.
 *
 * `replicas` is the highest number of replicas ever seen, because a missing one may have been
 * promoted.
 */
export function stalePrimaryWindowOf(state: PrimaryState, replicas: number): number {
  const { info, config } = state;
  // By default, Redis keeps its replication backlog for an hour after the last replica disconnects.
  const hadReplicas = replicas > 0 || info.get("repl_backlog_active") !== "0";
  const requirement = readRequirement(config);
  if (
    !hadReplicas &&
    !wasPromoted(state) &&
    Number(config.get("min-replicas-to-write") ?? 0) === 0
  ) {
    return 0;
  }
  const isCluster = info.get("cluster_enabled") === "1";
  if (requirement !== undefined && requirement.replicas >= replicasNeeded(replicas, isCluster)) {
    return requirement.stalePrimaryWindowMs;
  }
  // A cluster node is flagged as failing one node timeout after a ping, and that ping may be sent
  // up to half a timeout after the last contact.
  return isCluster ? 1.5 * Number(config.get("cluster-node-timeout") ?? Infinity) : Infinity;
}

/**
 * Returns the same for declared Redis replicas (P-122). It ignores Redis's own settings even if they
 * are stricter, because another authority instance may be unable to read them.
 */
export function declaredWindowOf(
  state: PrimaryState,
  declaration: ReplicaDeclaration,
  hasSentinels: boolean,
): number {
  const requirement = declaredRequirement(declaration);
  if (requirement === undefined) return wasPromoted(state) ? Infinity : 0;
  const { total, required } = declaration.declared;
  const needed = Math.min(total, replicasNeeded(total, !hasSentinels));
  return required >= needed ? requirement.stalePrimaryWindowMs : Infinity;
}

/** True if the node continues the replication history of another primary. */
export function wasPromoted({ info }: PrimaryState): boolean {
  return !/^0*$/.test(info.get("master_replid2") ?? "");
}

/**
 * Returns the smallest `min-replicas-to-write` that a replaced primary can no longer satisfy.
 *
 * With a Sentinel on each Redis host, promoting a replica takes a majority of the hosts, so the old
 * primary keeps only the replicas on the remaining hosts. If others decide, such as the other
 * primaries of a cluster or a provider, it may keep every replica except the promoted one.
 */
export function replicasNeeded(replicas: number, hasExternalQuorum: boolean): number {
  return Math.max(1, hasExternalQuorum ? replicas : Math.ceil((replicas + 1) / 2) - 1);
}
