import { sleep, systemClock } from "../../../base/clock.ts";
import { compareRevisions, type Revision } from "../../../session/revision.ts";
import type { Replication } from "../../store.ts";
import { countReplicas } from "../connection/replica-declaration.ts";
import type { TrustMode } from "../connection/trust-mode.ts";
import type { KeySpace } from "../scripts/keys.ts";
import type { ScriptClient } from "../scripts/script-loader.ts";

/*
 * Waits until the Redis replicas have received a revocation.
 *
 * WAIT covers only the last write on its own connection (in Redis 7.0, the last command), and
 * returns immediately if that connection has written nothing. It also blocks later commands on the
 * connection. The waits therefore have a dedicated connection. Each round writes a dummy field,
 * which is replicated after the revocation, and then calls WAIT. All pending waits share a round.
 *
 * This connection may lead to a different primary than the one that accepted the revocation. So
 * each round also reads the head of the log, and confirms only revisions that this log contains.
 */

/** The WAIT timeout of one round, in ms. A wait that starts during a round joins the next one. */
const ROUND_MS = 50;

/** The pause after a round that failed, in ms. */
const RETRY_MS = 20;

interface ReplicaWaitsOptions {
  readonly keys: KeySpace;
  readonly mode: TrustMode;
  /** Creates the dedicated connection. It is called on the first wait. */
  readonly createClient: () => ScriptClient;
}

interface Wait {
  readonly revision: Revision;
  readonly untilMs: number;
  readonly resolve: (result: Replication) => void;
}

interface Round {
  /** The head of the log in each partition that was read. */
  readonly heads: ReadonlyMap<number, Revision>;
  /** The number of Redis replicas that acknowledged all writes up to this round. */
  readonly acknowledged: number;
  /** The number that must acknowledge. */
  readonly needed: number;
  /** The result if there is no Redis replica to wait for. */
  readonly withoutReplicas: Replication | undefined;
}

/** Waits for revisions to reach the Redis replicas. */
export class ReplicaWaits {
  readonly #options: ReplicaWaitsOptions;
  /**
   * The pending waits per Redis node. In a cluster the key is the partition, and otherwise it is 0.
   */
  readonly #waits = new Map<number, Set<Wait>>();
  /** The number of Redis replicas that the next round waits for, per node. */
  readonly #expected = new Map<number, number>();
  #client: ScriptClient | undefined;

  constructor(options: ReplicaWaitsOptions) {
    this.#options = options;
  }

  /** The dedicated connection, or undefined before the first wait. */
  get client(): ScriptClient | undefined {
    return this.#client;
  }

  /** Waits at most `withinMs` until every online Redis replica has all the revisions. */
  async waitFor(revisions: readonly Revision[], withinMs: number): Promise<Replication> {
    const { fixedReplication } = this.#options.mode;
    if (fixedReplication !== undefined) return fixedReplication;
    const untilMs = systemClock.monotonicMs() + withinMs;
    const results = await Promise.all(
      revisions.map(async (revision) => await this.#waitFor(revision, untilMs)),
    );
    if (results.includes("pending")) return "pending";
    return results.includes("alone") ? "alone" : "replicated";
  }

  async #waitFor(revision: Revision, untilMs: number): Promise<Replication> {
    const client = (this.#client ??= this.#connect());
    const node = client.isCluster ? revision.partition : 0;
    return await new Promise((resolve) => {
      const wait = { revision, untilMs, resolve };
      const waits = this.#waits.get(node);
      if (waits !== undefined) {
        waits.add(wait);
        return;
      }
      const first = new Set([wait]);
      this.#waits.set(node, first);
      this.#runRounds(client, node, first).catch(ignore);
    });
  }

  /** Runs rounds until no wait is pending for the node. */
  async #runRounds(client: ScriptClient, node: number, waits: Set<Wait>): Promise<void> {
    while (waits.size > 0) {
      const pending = [...waits];
      const partitions = [...new Set(pending.map(({ revision }) => revision.partition))];
      const expected = this.#expected.get(node) ?? 1;
      const round = await this.#runRound(client, partitions, expected).catch(() => undefined);
      if (round !== undefined) this.#expected.set(node, round.needed);
      for (const wait of pending) {
        const result = resultOf(wait, round);
        if (result !== undefined) {
          waits.delete(wait);
          wait.resolve(result);
        }
      }
      if (round === undefined && waits.size > 0) await sleep(RETRY_MS);
    }
    this.#waits.delete(node);
  }

  async #runRound(
    client: ScriptClient,
    partitions: readonly number[],
    expected: number,
  ): Promise<Round> {
    const { keys, mode } = this.#options;
    const pipeline = client.pipeline();
    for (const partition of partitions) pipeline.hmget(keys.head(partition), "gen", "seq");
    pipeline.hset(keys.head(partitions[0] ?? 0), "waited", "1");
    pipeline.wait(expected, ROUND_MS);
    pipeline.info("replication");
    const replies = ((await pipeline.exec()) ?? []).map(([error, reply]) => {
      if (error !== null) throw error;
      return reply;
    });
    const heads = partitions.map((partition, position): [number, Revision] => {
      const [generation, sequence] = (replies[position] as readonly (string | null)[]).map(Number);
      return [partition, { partition, generation: generation ?? 0, sequence: sequence ?? 0 }];
    });
    const info = String(replies[partitions.length + 2]);
    mode.declaration?.record(countReplicas(info));
    return {
      heads: new Map(heads),
      acknowledged: Number(replies[partitions.length + 1]),
      needed: mode.replicasToAwait(info),
      withoutReplicas: mode.resultWithoutReplicas(info),
    };
  }

  #connect(): ScriptClient {
    const client = this.#options.createClient();
    client.on("error", ignore);
    client.connect().catch(ignore);
    return client;
  }
}

/** Returns the result of a wait, or undefined if it needs another round. */
function resultOf({ revision, untilMs }: Wait, round: Round | undefined): Replication | undefined {
  const head = round?.heads.get(revision.partition);
  if (round !== undefined && head !== undefined) {
    // This log lacks the revision or is in another generation, so the revision cannot be confirmed.
    if (head.generation !== revision.generation || compareRevisions(head, revision) < 0) {
      return "pending";
    }
    if (round.withoutReplicas !== undefined) return round.withoutReplicas;
    if (round.acknowledged >= round.needed) return "replicated";
  }
  return systemClock.monotonicMs() >= untilMs ? "pending" : undefined;
}

function ignore(): void {
  // A connection failure shows up as the result "pending".
}
