import type { Replication } from "../../store.js";
import type { ProofMethod } from "./primary-proofs.js";
import type { RedisTarget } from "./redis-url.js";
import {
  countOnline,
  countReplicas,
  type DeclaredReplicas,
  ReplicaDeclaration,
} from "./replica-declaration.js";
import { type ProofOptions, readRequirement, replicaProofs } from "./replica-proofs.js";
import { declaredWindowOf, type PrimaryState, stalePrimaryWindowOf } from "./stale-primary.js";
import { VOTE_WINDOW_MS, voteProofs, type VoteRunner } from "./vote-proofs.js";

export interface TrustSettings {
  /** The Redis replicas of each primary. @default read from Redis's settings */
  readonly replicas?: DeclaredReplicas | undefined;
  /** True if the instance trusts a primary only with a majority of the voters. */
  readonly needsVotes?: boolean | undefined;
}

/**
 * Decides how an instance trusts a Redis primary. The first of these that applies gives the proof
 * and the bound: votes, a durable service, declared Redis replicas, and Redis's own settings. A
 * single node is one of the last two, without replicas.
 */
export class TrustMode {
  readonly needsVotes: boolean;
  readonly isDurable: boolean;
  readonly declaration: ReplicaDeclaration | undefined;
  readonly #hasSentinels: boolean;
  /** The highest number of Redis replicas that any inspected primary had. */
  #replicasMax = 0;
  #inspectedWindowMs = Infinity;

  /** Calls `onExceeded` when a primary is first seen with more Redis replicas than declared. */
  constructor(target: RedisTarget, settings: TrustSettings, onExceeded?: () => void) {
    this.needsVotes = settings.needsVotes === true;
    this.isDurable = settings.replicas?.isDurable === true;
    this.declaration = settings.replicas && new ReplicaDeclaration(settings.replicas, onExceeded);
    this.#hasSentinels = target.kind === "sentinel";
  }

  /** Returns how a connection proves that its primary is current, if it must. */
  proof(runner: VoteRunner, options: Omit<ProofOptions, "declaration">): ProofMethod | undefined {
    if (this.needsVotes) return voteProofs(runner);
    if (this.isDurable) return undefined;
    return replicaProofs({ ...options, declaration: this.declaration });
  }

  /** How long a replaced primary may keep responding, in ms. Infinity if unbounded or unknown. */
  get stalePrimaryWindowMs(): number {
    if (this.needsVotes) return VOTE_WINDOW_MS;
    return this.declaration?.isExceeded === true ? Infinity : this.#inspectedWindowMs;
  }

  /** Updates the bound after an inspection of all primaries. */
  recordPrimaries(states: readonly PrimaryState[]): void {
    const windowsMs = states.map((state) => {
      this.#replicasMax = Math.max(this.#replicasMax, state.replicas);
      if (this.declaration === undefined) return stalePrimaryWindowOf(state, this.#replicasMax);
      return this.isDurable ? 0 : declaredWindowOf(state, this.declaration, this.#hasSentinels);
    });
    this.#inspectedWindowMs = Math.max(0, ...windowsMs);
  }

  /**
   * Returns how many Redis replicas must acknowledge a revocation: all that INFO shows online, and
   * at least the declared minimum, because a missing one may have been promoted without it (P-122).
   */
  replicasToAwait(info: string): number {
    return Math.max(1, countOnline(info), this.declaration?.declared.required ?? 0);
  }

  /** Returns the result of a wait if there is no Redis replica to wait for. */
  resultWithoutReplicas(info: string): Replication | undefined {
    const { declaration } = this;
    // With votes, a missing Redis replica may stay away for long, so nothing waits for it (P-138).
    if (this.needsVotes && declaration?.declared.total !== 0) {
      return countOnline(info) === 0 ? "pending" : undefined;
    }
    // Redis keeps its backlog for `repl-backlog-ttl` (one hour by default) after the last replica
    // left, so the backlog is the only trace of a replica that is cut off. A backup with
    // `redis-cli --rdb` leaves the same trace, which only a declaration can tell apart.
    const isAlone =
      declaration === undefined
        ? info.includes("repl_backlog_active:0")
        : declaration.declared.total === 0 && countReplicas(info) === 0 && !declaration.isExceeded;
    return isAlone ? "alone" : undefined;
  }

  /**
   * True if enough Redis replicas remain after the loss of any one node. A failover uses up a
   * replica too. Undefined if that depends on a value that Redis withholds.
   */
  survivesNodeLoss({ info, config, lagsMs }: PrimaryState): boolean | undefined {
    if (this.isDurable || !info.has("connected_slaves")) return undefined;
    // INFO has this field only while min-replicas-to-write is in force.
    const byRedis = info.has("min_slaves_good_slaves") ? readRequirement(config)?.replicas : 0;
    const declared = this.needsVotes ? 0 : (this.declaration?.declared.required ?? 0);
    if (lagsMs.length <= Math.max(byRedis ?? 1, declared)) return false;
    return byRedis === undefined ? undefined : true;
  }
}
