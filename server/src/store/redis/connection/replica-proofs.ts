import { systemClock } from "../../../base/clock.ts";
import type { KeySpace } from "../scripts/keys.ts";
import type { ScriptClient } from "../scripts/script-loader.ts";
import { type Prober, type ProofMethod, USABLE_WINDOW } from "./primary-proofs.ts";
import { type MissingProof, replyCode } from "./redis-error.ts";
import { countReplicas, type ReplicaDeclaration } from "./replica-declaration.ts";

/*
 * Verifies that enough Redis replicas still follow the primary behind a connection.
 *
 * `min-replicas-to-write` is meant to stop a replaced primary, but it has three gaps. Redis measures
 * the lag with its wall clock, which can be set back. It reports a full disk in preference to
 * missing replicas. And after a pause, it replies before it recounts its replicas. This module
 * therefore repeats the check with this process's monotonic clock.
 *
 * Each probe notes its send time and reads the primary's replication offset. It then issues a
 * replicated command that works even with a full disk. A Redis replica that later acknowledges a
 * higher offset cannot have been promoted before that send time. Replies from Redis are trusted
 * only while such a proof is recent and covers `min-replicas-to-write` replicas.
 *
 * The proofs need no help from those settings, so the same requirement can come from a declaration
 * in the authority's configuration (P-122). If there are both, a proof must satisfy both.
 */

/**
 * The interval between probes, in ms. Redis replicas send an acknowledgement once per second
 * anyway.
 */
const RETRY_MS = 500;

/** The interval for rereading the settings while they are off or cannot be read, in ms. */
const CONFIG_REFRESH_MS = 60_000;

/**
 * The WAIT timeout of one probe while there is no valid proof, in ms. WAIT blocks the connection. A
 * Redis replica that has just synchronized may take up to a second to acknowledge.
 */
const WAIT_MS = 100;

/** The pause between two such probes, in ms. A probe fails at once if WAIT is denied. */
export const PROBE_GAP_MS = 10;

/**
 * A proof stays valid for `min-replicas-max-lag` plus this time, in ms, because renewing it takes
 * up to 2 s.
 */
const RENEWAL_MS = 2_000;

/** The Pub/Sub message of a probe. It names no partition, so it triggers no pull. */
const NO_PARTITION = "-";

interface ReplicaRequirement {
  readonly replicas: number;
  /** The longest time for which a replaced primary's replies are still trusted, in ms. */
  readonly stalePrimaryWindowMs: number;
}

/**
 * Reads `min-replicas-to-write` and `min-replicas-max-lag`. Returns undefined if either is 0 or
 * unknown.
 */
export function readRequirement(
  config: ReadonlyMap<string, string>,
): ReplicaRequirement | undefined {
  const replicas = Number(config.get("min-replicas-to-write") ?? 0);
  const lagMs = 1_000 * Number(config.get("min-replicas-max-lag") ?? 0);
  return replicas > 0 && lagMs > 0
    ? { replicas, stalePrimaryWindowMs: lagMs + RENEWAL_MS }
    : undefined;
}

/** Returns the requirement of a declaration, or undefined if it permits no Redis replicas. */
export function declaredRequirement({
  declared,
  permitted,
}: ReplicaDeclaration): ReplicaRequirement | undefined {
  const { required, maxLagMs } = declared;
  return permitted > 0
    ? { replicas: required, stalePrimaryWindowMs: maxLagMs + RENEWAL_MS }
    : undefined;
}

function stricter(
  one: ReplicaRequirement | undefined,
  other: ReplicaRequirement | undefined,
): ReplicaRequirement | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return {
    replicas: Math.max(one.replicas, other.replicas),
    stalePrimaryWindowMs: Math.min(one.stalePrimaryWindowMs, other.stalePrimaryWindowMs),
  };
}

/** The connection to probe, and the timeout of its callers. */
export interface ProofOptions {
  readonly client: ScriptClient;
  readonly keys: KeySpace;
  readonly timeoutMs: number;
  readonly declaration: ReplicaDeclaration | undefined;
}

/** In a cluster each partition has its own proof, because each primary has its own replicas. */
export function replicaProofs(options: ProofOptions): ProofMethod {
  return {
    isPerPartition: options.client.isCluster,
    timeoutMs: options.timeoutMs,
    gapMs: PROBE_GAP_MS,
    createProber: (partition) => new ReplicaProber(options, partition),
  };
}

/** The primary's replication offset as one probe read it, with the probe's send time. */
interface OffsetSample {
  readonly sentAtMs: number;
  readonly replicationId: string | undefined;
  readonly offset: number;
}

class ReplicaProber implements Prober {
  untilMs = -Infinity;
  /** Undefined if no replicas are declared, and Redis is not known to require any. */
  requirement: ReplicaRequirement | undefined;
  readonly #client: ScriptClient;
  readonly #keys: KeySpace;
  readonly #declaration: ReplicaDeclaration | undefined;
  readonly #declared: ReplicaRequirement | undefined;
  /** In a cluster, the probes go to the node that holds this partition. */
  readonly #partition: number;
  /** The number of Redis replicas that the latest probe required. */
  #required = 1;
  #samples: readonly OffsetSample[] = [];
  #configDueAtMs = -Infinity;

  constructor({ client, keys, declaration }: ProofOptions, partition: number) {
    this.#client = client;
    this.#keys = keys;
    this.#partition = partition;
    this.#declaration = declaration;
    this.#declared = declaration && declaredRequirement(declaration);
    this.requirement = this.#declared;
  }

  get missing(): MissingProof {
    return this.requirement === undefined ? "TIMEOUT" : "NOREPLICAS";
  }

  /** A declared single node needs no proof, but its probes detect an undeclared Redis replica. */
  get intervalMs(): number {
    return (this.requirement ?? this.#declaration) === undefined ? CONFIG_REFRESH_MS : RETRY_MS;
  }

  /** Only a repeated probe waits for acknowledgements. Otherwise the next one picks them up. */
  async probe(isRepeat: boolean): Promise<void> {
    const sentAtMs = systemClock.monotonicMs();
    const readsConfig = sentAtMs >= this.#configDueAtMs;
    const pipeline = this.#client.pipeline();
    if (readsConfig) pipeline.config("GET", "min-replicas-*");
    pipeline.info("replication");
    // In a cluster, PUBLISH travels over the cluster bus and does not advance the replication
    // offset, so write a field instead.
    if (this.#client.isCluster) pipeline.hset(this.#keys.head(this.#partition), "waited", "1");
    else pipeline.publish(this.#keys.notificationChannel, NO_PARTITION);
    if (isRepeat) pipeline.wait(this.#required, WAIT_MS).info("replication");
    const results = (await pipeline.exec()) ?? [];
    if (readsConfig) this.#readConfig(results.shift() ?? [null, undefined]);
    const [before, , , after] = results.map(([, reply]) => reply);
    for (const info of [before, after]) {
      if (typeof info === "string") this.#evaluate(info, sentAtMs);
    }
  }

  /**
   * Applies the result of CONFIG GET. If it is denied and nothing is declared, no proof is
   * required, and no bound for a replaced primary is promised.
   */
  #readConfig([error, reply]: readonly [Error | null, unknown]): void {
    if (Array.isArray(reply))
      this.requirement = stricter(this.#declared, readRequirement(toSettings(reply)));
    // Redis counts and logs every denial, so do not repeat one with each probe.
    if (this.#declaration !== undefined && replyCode(error) !== undefined) {
      this.#configDueAtMs = systemClock.monotonicMs() + CONFIG_REFRESH_MS;
    }
  }

  /**
   * Sets `untilMs` from the latest probe that enough Redis replicas have acknowledged, and records
   * this probe's offset.
   */
  #evaluate(info: string, sentAtMs: number): void {
    this.#declaration?.record(countReplicas(info));
    if (this.requirement === undefined) {
      this.untilMs = Infinity;
      return;
    }
    const { stalePrimaryWindowMs } = this.requirement;
    const replicas = Math.max(this.requirement.replicas, this.#declaration?.requiredFor(info) ?? 0);
    this.#required = replicas;
    const replicationId = /^master_replid:(\w+)/m.exec(info)?.[1];
    const offsets = [...info.matchAll(/state=online,offset=(\d+)/g)]
      .map(([, offset]) => Number(offset))
      .sort((one, other) => other - one)[replicas - 1];
    const proven = this.#samples
      .filter((sample) => sample.replicationId === replicationId && sample.offset < (offsets ?? 0))
      .at(-1);
    // A single node whose temporary replica is not attached has nothing to prove.
    const provenAtMs = replicas === 0 ? sentAtMs : proven?.sentAtMs;
    if (this.untilMs === Infinity) this.untilMs = -Infinity;
    if (provenAtMs !== undefined) {
      this.untilMs = provenAtMs + stalePrimaryWindowMs * USABLE_WINDOW;
    }
    const offset = Number(/^master_repl_offset:(\d+)/m.exec(info)?.[1] ?? Infinity);
    this.#samples = [
      ...this.#samples.filter((sample) => sentAtMs - sample.sentAtMs < stalePrimaryWindowMs),
      { sentAtMs, replicationId, offset },
    ];
  }
}

/** Parses the reply of CONFIG GET, which alternates names and values. */
function toSettings(reply: readonly unknown[]): ReadonlyMap<string, string> {
  const words = reply.map(String);
  return new Map(words.flatMap((name, at) => (at % 2 === 0 ? [[name, words[at + 1] ?? ""]] : [])));
}
