import { systemClock, type Timer } from "../../../base/clock.js";
import { within } from "../../../base/within.js";
import type { KeySpace } from "./keys.js";
import { UnprovenError } from "./redis-error.js";
import type { ScriptClient } from "./scripts.js";

/*
 * Proves that replicas still follow the primary that a connection leads to.
 *
 * A primary that was cut off and replaced does not know it. `min-replicas-to-write` has Redis stop
 * then. But Redis counts by its wall clock, which may be set back; it reports a full disk before
 * missing replicas; and one that stood still answers before it counts again. So this counts too,
 * by the monotonic clock of this process.
 *
 * A request asks how far the replication has come, and is dated when it is sent. Then something is
 * replicated that a full disk allows. A replica that acknowledges more than the answer said has
 * followed since that date, so nobody had promoted it by then. Answers of Redis count while a date
 * is recent for which as many replicas are proven as Redis is set to have.
 *
 * The request goes where the answers come from: another connection may lead to another primary.
 */

/** The time between two requests, in ms. Replicas acknowledge once a second by themselves. */
const ASK_AGAIN_MS = 500;

/** The time after which a Redis that demands no replicas is asked if it does now, in ms. */
const READ_AGAIN_MS = 60_000;

/**
 * The longest that one request waits for replicas where nothing is proven, in ms. The connection
 * serves nobody then. One that was just copied to acknowledges first within a second.
 */
const WAIT_MS = 100;

/** The time that a proof may be older than `min-replicas-max-lag`, in ms: it takes up to 2 s to renew. */
const RENEWAL_MS = 2_000;

/** The most that the rates of two clocks differ by. */
const CLOCK_RATE_ERROR = 0.001;

/** The message of a notification that names no partition. */
const NO_PARTITION = "-";

/** The replicas that Redis is set to have. */
interface Demand {
  readonly replicas: number;
  /** The longest that a primary is answered for after it was replaced, in ms. */
  readonly replacedForMs: number;
}

/** Reads what `min-replicas-to-write` and `min-replicas-max-lag` demand; undefined: nothing. */
export function readDemand(config: ReadonlyMap<string, string> | undefined): Demand | undefined {
  const replicas = Number(config?.get("min-replicas-to-write") ?? 0);
  const lagMs = 1_000 * Number(config?.get("min-replicas-max-lag") ?? 0);
  return replicas > 0 && lagMs > 0 ? { replicas, replacedForMs: lagMs + RENEWAL_MS } : undefined;
}

/** The connection, and how long its callers wait. */
interface ProofOptions {
  readonly client: ScriptClient;
  readonly keys: KeySpace;
  readonly waitMaxMs: number;
}

/** The proofs of one connection. In a cluster each partition has its own, as each node has its replicas. */
export class ReplicaProofs {
  readonly #options: ProofOptions;
  readonly #proofs = new Map<number, ReplicaProof>();

  constructor(options: ProofOptions) {
    this.#options = options;
  }

  /** True if an answer that comes now counts. */
  hold(partition: number): boolean {
    const proof = this.#proofs.get(this.#options.client.isCluster ? partition : 0);
    return proof !== undefined && systemClock.monotonicMs() <= proof.untilMs;
  }

  /** Proves at once that an answer counts, or rejects: Redis may have been replaced. */
  async renew({ partition, attempt }: { partition: number; attempt: string }): Promise<void> {
    const { client, keys, waitMaxMs } = this.#options;
    const place = client.isCluster ? partition : 0;
    const proof = this.#proofs.get(place) ?? new ReplicaProof(client, keys, place);
    this.#proofs.set(place, proof);
    await within(systemClock.monotonicMs() + waitMaxMs, proof.renew(waitMaxMs)).catch(ignore);
    if (!this.hold(partition)) {
      throw new UnprovenError(attempt, proof.demand === undefined ? "TIMEOUT" : "NOREPLICAS");
    }
  }

  /** Forgets every proof: the connection may lead to another Redis now. */
  reset(): void {
    for (const proof of this.#proofs.values()) proof.stop();
    this.#proofs.clear();
  }
}

/** The end of the replication, as the answer to a request told it. */
interface Mark {
  readonly askedAtMs: number;
  readonly replicationId: string | undefined;
  readonly offset: number;
}

/** The proof of one primary. */
class ReplicaProof {
  /** The monotonic instant until which answers count. */
  untilMs = -Infinity;
  /** Undefined: Redis demands no replicas, or was not asked yet. */
  demand: Demand | undefined;
  readonly #client: ScriptClient;
  readonly #keys: KeySpace;
  /** In a cluster its node is asked. */
  readonly #partition: number;
  #marks: readonly Mark[] = [];
  #renewing: Promise<void> | undefined;
  #timer: Timer | undefined;
  #hasStopped = false;

  constructor(client: ScriptClient, keys: KeySpace, partition: number) {
    this.#client = client;
    this.#keys = keys;
    this.#partition = partition;
  }

  /** Asks at once, and waits for the replicas. All who want that meanwhile share it. */
  async renew(withinMs: number): Promise<void> {
    this.#renewing ??= this.#renewNow(systemClock.monotonicMs() + withinMs).finally(() => {
      this.#renewing = undefined;
    });
    await this.#renewing;
  }

  /** Asks no more. */
  stop(): void {
    this.#hasStopped = true;
    this.#timer?.cancel();
  }

  async #renewNow(endsAtMs: number): Promise<void> {
    await this.#ask();
    for (;;) {
      const nowMs = systemClock.monotonicMs();
      if (nowMs <= this.untilMs || nowMs >= endsAtMs) return;
      await this.#ask(WAIT_MS);
    }
  }

  /** Asks. Without a wait the next request finds what the replicas have acknowledged. */
  async #ask(waitMs = 0): Promise<void> {
    const askedAtMs = systemClock.monotonicMs();
    const pipeline = this.#client.pipeline().config("GET", "min-replicas-*").info("replication");
    // A cluster sends messages to all its nodes, and not with the replication.
    if (this.#client.isCluster) pipeline.hset(this.#keys.head(this.#partition), "waited", "1");
    else pipeline.publish(this.#keys.notificationChannel, NO_PARTITION);
    if (waitMs > 0) pipeline.wait(this.demand?.replicas ?? 1, waitMs).info("replication");
    const replies = ((await pipeline.exec()) ?? []).map(([, reply]) => reply);
    const [config, before, , , after] = replies;
    // Without the right to read the settings no bound is promised either.
    if (Array.isArray(config)) this.demand = readDemand(toSettings(config));
    for (const info of [before, after]) {
      if (typeof info === "string") this.#judge(info, askedAtMs);
    }
    this.#schedule();
  }

  /** Finds the latest date for which enough replicas are proven to have followed. */
  #judge(info: string, askedAtMs: number): void {
    if (this.demand === undefined) {
      this.untilMs = Infinity;
      return;
    }
    const { replicas, replacedForMs } = this.demand;
    const replicationId = /^master_replid:(\w+)/m.exec(info)?.[1];
    const reached = [...info.matchAll(/state=online,offset=(\d+)/g)]
      .map(([, offset]) => Number(offset))
      .sort((one, other) => other - one)[replicas - 1];
    const provenAtMs = this.#marks
      .filter((mark) => mark.replicationId === replicationId && mark.offset < (reached ?? 0))
      .map((mark) => mark.askedAtMs)
      .at(-1);
    if (this.untilMs === Infinity) this.untilMs = -Infinity;
    if (provenAtMs !== undefined) {
      this.untilMs = provenAtMs + replacedForMs * (1 - CLOCK_RATE_ERROR);
    }
    const offset = Number(/^master_repl_offset:(\d+)/m.exec(info)?.[1] ?? Infinity);
    this.#marks = [
      ...this.#marks.filter((mark) => askedAtMs - mark.askedAtMs < replacedForMs),
      { askedAtMs, replicationId, offset },
    ];
  }

  /** Asks again in time. After a request that failed, the next answer of Redis has it asked. */
  #schedule(): void {
    this.#timer?.cancel();
    if (this.#hasStopped) return;
    const inMs = this.demand === undefined ? READ_AGAIN_MS : ASK_AGAIN_MS;
    this.#timer = systemClock.setTimer(inMs, () => {
      this.#ask().catch(ignore);
    });
  }
}

/** Reads the reply of CONFIG GET: names and values in turn. */
function toSettings(reply: readonly unknown[]): ReadonlyMap<string, string> {
  const words = reply.map(String);
  return new Map(words.flatMap((name, at) => (at % 2 === 0 ? [[name, words[at + 1] ?? ""]] : [])));
}

function ignore(): void {
  // Nothing is proven by it, and that shows.
}
