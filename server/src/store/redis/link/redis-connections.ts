import { systemClock } from "../../../base/clock.js";
import { within } from "../../../base/within.js";
import { PARTITION_COUNT } from "../../../session/partition.js";
import type { StoreCondition } from "../../store-measure.js";
import {
  CONNECT_TIMEOUT_MS,
  type ConnectionOptions,
  createScriptClient,
  type RedisTarget,
} from "./connection.js";
import { DatabaseError } from "./database.js";
import { failureReason } from "./failure-reason.js";
import type { ConnectionState, LinkState } from "./link-state.js";
import { type LinkOptions, RedisLink } from "./redis-link.js";
import { preloadScripts, type ScriptClient } from "./scripts.js";

/*
 * Holds the two connections to Redis.
 *
 * A connection brings replies in the order of the calls, so that a short one waits for all the
 * megabytes before it. On the connection for revocations there are none: only revocations go there,
 * and the pulls that read the head of the log or open a partition. Everything else shares the
 * connection for calls, whatever walks or reads far back included.
 *
 * Two connections can lead to two primaries, after a failover. `PartitionKnowledge` is what
 * the connections share, and holds each to what the other was told.
 */

/** The options of both connections. */
interface RedisConnectionsOptions extends Omit<
  LinkOptions,
  "client" | "state" | "waitMaxMs" | "isOpenElsewhere"
> {
  readonly target: RedisTarget;
  readonly connection: Omit<ConnectionOptions, "name">;
  /** Told how every connection and script fares. */
  readonly states: LinkState;
  /** Called when a connection has come up, also again. */
  readonly onReady: () => void;
  /** Called when a cluster has other nodes than before, or other primaries. */
  readonly onNodes: () => void;
}

/** The connections to Redis. */
export class RedisConnections {
  /** The connection for everything that is no revocation. */
  readonly calls: RedisLink;
  /** The connection for revocations, and of pulls that read the head or open a partition. */
  readonly revocations: RedisLink;
  /** The client behind `calls`, for requests about Redis itself. */
  readonly client: ScriptClient;
  readonly #clients: readonly ScriptClient[];
  /** The connections whose Redis has all scripts. */
  readonly #prepared = new Set<ScriptClient>();
  #databaseError: DatabaseError | undefined;

  constructor(options: RedisConnectionsOptions) {
    this.client = this.#open("calls", options);
    const client = this.#open("revocations", options);
    this.calls = makeLink(this.client, options, (partition) => this.revocations.isOpen(partition));
    this.revocations = makeLink(client, options, (partition) => this.calls.isOpen(partition));
    this.#clients = [this.client, client];
  }

  /**
   * Connects, and waits for that a while. Later the connections come up by themselves.
   * Rejects only if Redis refuses the database.
   */
  async connect(): Promise<void> {
    // The driver asks Sentinels that are away on and on before it gives up.
    const deadlineMs = systemClock.monotonicMs() + CONNECT_TIMEOUT_MS;
    await within(deadlineMs, this.#connectAll());
    if (this.#databaseError !== undefined) throw this.#databaseError;
  }

  async #connectAll(): Promise<void> {
    await Promise.all(
      this.#clients.map(async (client) => {
        await client.connect().catch(ignore);
      }),
    );
  }

  /** Has Redis know the scripts. One that loads its data takes none yet, and this rejects. */
  async prepare(): Promise<void> {
    await Promise.all(
      this.#clients.map(async (client) => {
        await this.#prepare(client);
      }),
    );
  }

  /** Tells the state of both connections: a partition is open that is so on each. */
  condition(): Pick<StoreCondition, "isConnected" | "openPartitions" | "outstanding" | "breaks"> {
    const links = [this.calls, this.revocations];
    const partitions = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);
    return {
      isConnected: links.every(({ isConnected }) => isConnected),
      openPartitions: partitions.filter((partition) =>
        links.every((link) => link.isOpen(partition)),
      ).length,
      outstanding: links.reduce((sum, { outstanding }) => sum + outstanding.weight, 0),
      breaks: links.reduce((sum, { breaks }) => sum + breaks, 0),
    };
  }

  /** Ends both connections. */
  async close(): Promise<void> {
    await Promise.all(this.#clients.map(disconnect));
  }

  #open(
    name: string,
    { target, connection, onReady, onNodes }: RedisConnectionsOptions,
  ): ScriptClient {
    const client = createScriptClient(target, { name, ...connection });
    client.on("error", (error: unknown) => {
      if (error instanceof DatabaseError) this.#databaseError = error;
    });
    client.on("ready", () => {
      this.#prepared.delete(client);
      this.#prepare(client).catch(ignore);
      onReady();
    });
    // A node that comes back, or a replica that becomes a primary, knows no script.
    for (const event of ["+node", "refresh"]) {
      client.on(event, () => {
        this.#prepared.delete(client);
        onNodes();
      });
    }
    return client;
  }

  async #prepare(client: ScriptClient): Promise<void> {
    if (!this.#prepared.has(client)) {
      await preloadScripts(client);
      this.#prepared.add(client);
    }
  }
}

function makeLink(
  client: ScriptClient,
  options: RedisConnectionsOptions,
  isOpenElsewhere: LinkOptions["isOpenElsewhere"],
): RedisLink {
  const state = options.states.addConnection();
  trackState(client, state);
  return new RedisLink({
    ...options,
    client,
    state,
    isOpenElsewhere,
    waitMaxMs: options.connection.commandTimeoutMs,
  });
}

/**
 * Ends a connection. One that is not up has no calls in flight, and may never say
 * that it ended; one that is up may have a dead peer, which never says so either.
 */
export async function disconnect(client: ScriptClient | undefined): Promise<void> {
  if (client?.status !== "ready" || !("stream" in client)) {
    client?.disconnect();
    return;
  }
  await new Promise<void>((resolve) => {
    client.once("end", resolve);
    client.disconnect();
    client.stream.destroy();
  });
}

/**
 * Records a connection's errors, disconnects and reconnects in its state.
 * An error that nobody listens to is printed by the driver, with its text.
 */
function trackState(client: ScriptClient, state: ConnectionState): void {
  for (const event of ["error", "node error", "sentinelError"]) {
    client.on(event, (error: unknown) => {
      state.connectionFailed(failureReason(error));
    });
  }
  for (const event of ["close", "end"]) {
    client.on(event, () => {
      state.down();
    });
  }
  client.on("ready", () => {
    state.up();
  });
}

function ignore(): void {
  // A connection that fails tells why by its events, and a script that is unknown is sent again.
}
