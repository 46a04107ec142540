import { systemClock, type Timer } from "../../../base/clock.ts";
import type { Log } from "../../../base/log.ts";
import { PARTITION_COUNT } from "../../../session/partition.ts";
import { readOnce } from "../connection/create-client.ts";
import type { RedisCredentials } from "../connection/login.ts";
import type { RedisConnections } from "../connection/redis-connections.ts";
import type { RedisTarget } from "../connection/redis-url.ts";
import type { ScriptClient } from "../scripts/script-loader.ts";

/** The pause between two checks of the endpoint, in ms. Each opens a connection. */
const INTERVAL_MS = 1_000;

/** The least time between two warnings about the endpoint, in ms. */
const WARNING_INTERVAL_MS = 60_000;

interface EndpointWatchOptions {
  readonly connections: RedisConnections;
  readonly target: RedisTarget;
  readonly credentials: (() => RedisCredentials) | undefined;
  readonly log: Log;
  /** False if the endpoint is checked only while this instance cannot serve. */
  readonly isVoter: boolean;
  /** Returns the instance's other connections, which move too. */
  readonly otherClients: () => readonly (ScriptClient | undefined)[];
}

/** The Redis behind a connection. */
interface Node {
  readonly isPrimary: boolean;
  readonly id: string | undefined;
  /** The replication id of the primary that it was promoted from. */
  readonly formerId: string | undefined;
  /** The number of the first partition's election, or 0. */
  readonly elected: number;
}

/**
 * Moves an instance to the primary behind its endpoint (P-137). A replaced primary may keep its
 * connections open, and its majority with them. An endpoint may also lead to both in turn.
 */
export class EndpointWatch {
  readonly #options: EndpointWatchOptions;
  #timer: Timer | undefined;
  #hasStopped = false;
  #wasOpen = true;
  #mismatchAtMs = -Infinity;
  #warnedAtMs = -Infinity;

  constructor(options: EndpointWatchOptions) {
    this.#options = options;
  }

  start(): void {
    if (this.#hasStopped) return;
    this.#timer = systemClock.setTimer(INTERVAL_MS, () => {
      this.#check()
        .finally(() => {
          this.start();
        })
        .catch(ignore);
    });
  }

  stop(): void {
    this.#hasStopped = true;
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    const { connections, target, credentials, log, isVoter, otherClients } = this.#options;
    const { isConnected, openPartitions } = connections.health();
    // A new generation closes a partition for a moment, so it takes two checks to count.
    const isServing = openPartitions === PARTITION_COUNT || this.#wasOpen;
    this.#wasOpen = openPartitions === PARTITION_COUNT;
    if (!isConnected || (isServing && !isVoter)) return;
    const endpoint = await readOnce(target, credentials, this.#readNode);
    const nodes = await Promise.all(connections.clients.map(this.#readNode));
    if (!endpoint.isPrimary || this.#hasStopped) return;
    const moving = connections.clients.filter((_, index) => {
      const { id, elected } = nodes[index] ?? endpoint;
      if (id === endpoint.id) return false;
      if (id === endpoint.formerId || endpoint.elected > elected) return true;
      return !isServing && endpoint.elected === elected;
    });
    if (moving.length > 0) {
      log.info({}, "The Redis endpoint leads to another primary, so this instance reconnects");
      for (const client of [...moving, ...otherClients()]) client?.disconnect(true);
    } else if (nodes.some(({ id }) => id !== endpoint.id)) {
      this.#warnIfRepeated();
    }
  }

  readonly #readNode = async (client: ScriptClient): Promise<Node> => {
    const head = this.#options.connections.calls.keys.head(0);
    const [info, stats, election] = await Promise.all([
      client.info("replication"),
      client.info("stats"),
      client.hget(head, "elected"),
    ]);
    const { generation = 0 } = JSON.parse(election ?? "{}") as { readonly generation?: string };
    // A Redis that starts from a backup has a former id too, but has received nothing.
    const wasReplica = !/^total_net_repl_input_bytes:0\b/m.test(stats);
    return {
      isPrimary: info.includes("role:master"),
      id: /^master_replid:(\w+)/m.exec(info)?.[1],
      formerId: wasReplica ? /^master_replid2:(\w+)/m.exec(info)?.[1] : undefined,
      elected: Number(generation),
    };
  };

  #warnIfRepeated(): void {
    const nowMs = systemClock.monotonicMs();
    // A primary's id changes when its first replica attaches, which can fall between the reads.
    const isRepeated = nowMs - this.#mismatchAtMs < WARNING_INTERVAL_MS;
    this.#mismatchAtMs = nowMs;
    if (!isRepeated || nowMs - this.#warnedAtMs < WARNING_INTERVAL_MS) return;
    this.#warnedAtMs = nowMs;
    this.#options.log.warn(
      {},
      "A new connection to Redis led to a replaced primary or to another Redis. This instance " +
        "stays with its primary until a connection closes. Correct the endpoint",
    );
  }
}

function ignore(): void {
  // The next check tries again.
}
