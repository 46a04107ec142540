import { Cluster, type ClusterOptions, Command, type Redis, type RedisOptions } from "ioredis";

import { partitionAt } from "../../../session/partition.ts";
import { HASH_TAGS } from "../scripts/keys.ts";
import { primaryOfSlot } from "../scripts/script-loader.ts";
import { parsePrimaries, slotEpoch } from "./cluster-epoch.ts";
import { gather, shareNext } from "./epochs.ts";
import type { Address } from "./redis-url.ts";

/** The slot of each partition. */
const SLOTS = HASH_TAGS.map((tag) => new Command("get", [tag]).getSlot());

/** The options that depend on the client's purpose. */
interface ClusterClientOptions extends Pick<
  ClusterOptions,
  "scripts" | "clusterRetryStrategy" | "slotsRefreshTimeout"
> {
  readonly redisOptions: Omit<RedisOptions, "replyMapping">;
}

/** A client for Redis Cluster that never resends a command. */
export class ClusterClient extends Cluster {
  /** The channels of the latest SUBSCRIBE, and the node connection that carries them. */
  #subscription: { readonly node: Redis; readonly channels: readonly string[] } | undefined;

  constructor(seeds: readonly Address[], { redisOptions, ...options }: ClusterClientOptions) {
    super([...seeds], {
      ...options,
      lazyConnect: true,
      enableReadyCheck: false,
      enableOfflineQueue: false,
      // With redirections, the driver would resend a script after a broken connection, or run it on
      // a node that has only half of a slot. `ClusterMoves` retries instead.
      maxRedirections: 0,
      // Keep host names. The driver would replace them with IP addresses, which TLS then verifies.
      dnsLookup: (host, callback) => {
        callback(null, host);
      },
      redisOptions: {
        ...redisOptions,
        // Without redirections, the driver does not refresh its slot map after MOVED. This is its
        // only hook that sees every error reply, including those in a pipeline.
        reconnectOnError: ({ message }) => {
          if (message.startsWith("MOVED")) this.refreshSlotsCache();
          return false;
        },
      },
    });
    this.on("+node", (node: Redis) => {
      node.on("message", (channel, message) => this.emit("message", channel, message));
      // Connect now. The driver would connect on the first command and fail further commands in the
      // meantime.
      node.connect().catch(ignore);
    });
    this.on("-node", (node: Redis) => {
      if (node !== this.#subscription?.node) return;
      const { channels } = this.#subscription;
      this.#subscriber(channels)
        ?.subscribe(...channels)
        .catch(ignore);
    });
  }

  /**
   * Reports the partitions whose slot no longer uses the same connection. A slot without a
   * connection always counts, because the driver then picks any node.
   */
  onRerouted(listener: (partitions: readonly number[]) => void): void {
    let nodes: readonly (Redis | undefined)[] = [];
    for (const event of ["refresh", "-node"]) {
      this.on(event, () => {
        const before = nodes;
        nodes = SLOTS.map((_, partition) => this.#nodeOf(partition));
        const changed = nodes.flatMap((node, at) => (node && node === before[at] ? [] : at));
        if (changed.length > 0) listener(changed);
      });
    }
  }

  /** Returns the epoch in which most primaries name the node that this client uses for a partition. */
  async readEpoch(partition: number): Promise<number | undefined> {
    const views = new Map(await this.#readViews());
    const node = this.#nodeOf(partition);
    const self = node && views.get(node)?.find(({ isSelf }) => isSelf);
    return slotEpoch([...views.values()], partitionAt(SLOTS, partition), self?.id);
  }

  /** Asks the Redis replicas too, because one may have been promoted since the last refresh. */
  readonly #readViews = shareNext(() =>
    gather(
      this.nodes().map(async (to) => [to, parsePrimaries(await to.cluster("NODES"))] as const),
    ),
  );

  /** Returns the connection for a partition's slot. The driver never reconnects it, but replaces it. */
  #nodeOf(partition: number): Redis | undefined {
    return primaryOfSlot(this, partitionAt(SLOTS, partition));
  }

  /**
   * Sends SUBSCRIBE on a node's own connection. The driver's separate subscriber ignores the
   * `Connector` option, and reconnects without any delay while its login or handshake fails.
   */
  override sendCommand(...call: Parameters<Cluster["sendCommand"]>): unknown {
    const [command]: [Command, ...unknown[]] = call;
    if (command.name !== "subscribe") return super.sendCommand(...call);
    const node = this.#subscriber(command.args.map(String));
    if (node !== undefined) return node.sendCommand(command);
    command.reject(new Error("Connection is closed."));
    return command.promise;
  }

  /**
   * Chooses the node for a subscription. Any node will do, because a cluster broadcasts messages.
   * If no node is left, the client reconnects and emits `ready` again.
   */
  #subscriber(channels: readonly string[]): Redis | undefined {
    const nodes = this.nodes();
    const node = nodes.find(({ status }) => status === "ready") ?? nodes[0];
    this.#subscription = node === undefined ? undefined : { node, channels };
    return node;
  }
}

function ignore(): void {
  // A failed node connection is reported through the events "node error" and "-node".
}
