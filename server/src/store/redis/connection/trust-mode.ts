import { type Clock, systemClock } from "../../../base/clock.ts";
import type { Replication } from "../../store.ts";
import { createKeySpace } from "../scripts/keys.ts";
import type { Reply } from "../scripts/reply.ts";
import { callScript, type ScriptClient, type ScriptName } from "../scripts/script-loader.ts";
import { EnterpriseScripts, GAP_MS, type Observation, type RoutedCall } from "./enterprise.ts";
import type { ProofMethod } from "./primary-proofs.ts";
import type { RedisTarget } from "./redis-url.ts";
import {
  countOnline,
  countReplicas,
  type DeclaredReplicas,
  ReplicaDeclaration,
} from "./replica-declaration.ts";
import { type ProofOptions, readRequirement, replicaProofs } from "./replica-proofs.ts";
import { declaredWindowOf, type PrimaryState, stalePrimaryWindowOf } from "./stale-primary.ts";
import { VOTE_WINDOW_MS, voteProofs, type VoteRunner } from "./vote-proofs.ts";

export interface TrustSettings {
  /** The Redis replicas of each primary. @default read from Redis's settings */
  readonly replicas?: DeclaredReplicas | undefined;
  /** True if the instance trusts a primary only with a majority of the voters. */
  readonly needsVotes?: boolean | undefined;
  /** Set for Redis Enterprise, with the settings that it does not report. */
  readonly enterprise?: { readonly limitBytes: number; readonly policy?: string } | undefined;
}

type ModeOptions = TrustSettings & { readonly namespace?: string; readonly clock?: Clock };

/**
 * Decides how an instance trusts a Redis primary. The first of these that applies gives the proof
 * and the bound: votes, a durable service, Redis Enterprise (which has neither), declared Redis
 * replicas, and Redis's own settings. A single node is one of the last two, without replicas.
 */
export class TrustMode {
  readonly needsVotes: boolean;
  readonly isDurable: boolean;
  readonly declaration: ReplicaDeclaration | undefined;
  /** The commands that scripts can do without. */
  readonly optionalInScripts: readonly string[] = [];
  /** The result of every wait for Redis replicas, if INFO and WAIT cannot tell. */
  readonly fixedReplication: Replication | undefined;
  /** How long an unseen newer log makes the instance refuse an older one, in ms, if that ends. */
  readonly deposedForMs: number | undefined;
  readonly #enterprise: TrustSettings["enterprise"];
  readonly #scripts: EnterpriseScripts | undefined;
  readonly #hasSentinels: boolean;
  /** The highest number of Redis replicas that any inspected primary had. */
  #replicasMax = 0;
  #inspectedWindowMs = Infinity;

  /** Calls `onExceeded` when a primary is first seen with more Redis replicas than declared. */
  constructor(target: RedisTarget, settings: ModeOptions, onExceeded?: () => void) {
    this.needsVotes = settings.needsVotes === true;
    this.isDurable = settings.replicas?.isDurable === true;
    this.declaration = settings.replicas && new ReplicaDeclaration(settings.replicas, onExceeded);
    this.#hasSentinels = target.kind === "sentinel";
    if (this.isDurable) this.fixedReplication = "replicated";
    if (this.needsVotes) this.deposedForMs = VOTE_WINDOW_MS;
    const { enterprise, namespace = "cc:", clock = systemClock } = settings;
    if (enterprise === undefined) return;
    this.#enterprise = enterprise;
    this.#scripts = new EnterpriseScripts(enterprise.limitBytes, createKeySpace(namespace), clock);
    this.optionalInScripts = ["INFO"];
    this.fixedReplication = "pending";
    this.deposedForMs = GAP_MS;
  }

  /** True if a failover can go unnoticed (P-155 to P-158). */
  get mayReuseRevisions(): boolean {
    return this.#enterprise !== undefined;
  }

  /** True if security fixes arrive in builds that have the provider's own version numbers (S-38). */
  get isPatchedByProvider(): boolean {
    return this.#enterprise !== undefined;
  }

  /** Lets the next pull verify some revisions, if Redis has no replication id. */
  async verify(
    read: () => readonly Observation[] | Promise<readonly Observation[]>,
  ): Promise<void> {
    if (this.#scripts) for (const each of await read()) this.#scripts.observe(each);
  }

  /** Returns the highest revision in any reply so far, in the form that `verify` needs. */
  highestSeen(partition: number): Observation | undefined {
    return this.#scripts?.highestSeen(partition);
  }

  callScript(client: ScriptClient, name: ScriptName, call: RoutedCall): Promise<Reply> {
    return this.#scripts?.call(client, name, call) ?? callScript(client, name, call);
  }

  /** Returns the arguments of `lua/lib/base.lua` for a caller that has seen no revision. */
  async baseArguments(client: ScriptClient, name: ScriptName): Promise<readonly string[]> {
    const memory = await this.#scripts?.memoryFor(client, name, 0);
    return ["0", "0", "0", ...(memory ? [JSON.stringify(memory)] : [])];
  }

  /** Returns the one of the two to which the memory's use and limit apply. */
  memoryScope<Scope>(scopes: { readonly node: Scope; readonly database: Scope }): Scope {
    return this.#enterprise ? scopes.database : scopes.node;
  }

  /** Adds the declared settings to what a primary reports, and removes its placeholder replica. */
  complete<State extends PrimaryState>(state: State): State {
    if (this.#enterprise === undefined) return state;
    const { limitBytes, policy } = this.#enterprise;
    const info = new Map(state.info).set("maxmemory", String(limitBytes));
    if (policy !== undefined && !info.has("maxmemory_policy")) info.set("maxmemory_policy", policy);
    info.delete("connected_slaves");
    return { ...state, info, isEnterprise: true };
  }

  /** Returns how a connection proves that its primary is current, if it must. */
  proof(runner: VoteRunner, options: Omit<ProofOptions, "declaration">): ProofMethod | undefined {
    if (this.needsVotes) return voteProofs(runner);
    if (this.isDurable || this.#enterprise) return undefined;
    return replicaProofs({ ...options, declaration: this.declaration });
  }

  /** How long a replaced primary may keep responding, in ms. Infinity if unbounded or unknown. */
  get stalePrimaryWindowMs(): number {
    if (this.needsVotes) return VOTE_WINDOW_MS;
    if (this.#enterprise) return Infinity;
    return this.declaration?.isExceeded === true ? Infinity : this.#inspectedWindowMs;
  }

  /**
   * True if a failover of this primary is known to have no bound. A cluster always stops a replaced
   * primary, and the Enterprise mode is an explicit choice of a Redis that cannot.
   */
  lacksSafeguard(state: PrimaryState): boolean {
    const { info, config, replicas } = state;
    if (this.needsVotes || this.isDurable || this.#enterprise) return false;
    if (info.get("cluster_enabled") === "1") return false;
    // This is the placeholder of Redis Enterprise, which the check of scripts reports.
    if (info.get("slave0")?.startsWith("ip=0.0.0.0,port=0,") === true) return false;
    const { declaration } = this;
    if (declaration !== undefined) {
      const windowMs = declaredWindowOf(state, declaration, this.#hasSentinels);
      return replicas > declaration.permitted || windowMs === Infinity;
    }
    // INFO has this field only while min-replicas-to-write is in force. The value needs CONFIG.
    if (info.has("min_slaves_good_slaves") && readRequirement(config) === undefined) return false;
    return stalePrimaryWindowOf(state, Math.max(1, replicas)) === Infinity;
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
