import { systemClock, waitWithDeadline } from "../../../base/clock.ts";
import { PARTITION_COUNT } from "../../../session/partition.ts";
import type { StoreHealth } from "../../store-metrics.ts";
import { preloadScripts, type ScriptClient } from "../scripts/script-loader.ts";
import type { ConnectionState, AvailabilityLog } from "./availability-log.ts";
import { ClusterClient } from "./cluster-client.ts";
import { type ConnectionOptions, createScriptClient } from "./create-client.ts";
import { DatabaseError } from "./database.ts";
import { failureReason } from "./failure-reason.ts";
import { DISAGREEMENT_WAIT_MS } from "./primary-choice.ts";
import type { RedisTarget } from "./redis-url.ts";
import { type ScriptRunnerOptions, ScriptRunner } from "./script-runner.ts";
import { CONNECT_TIMEOUT_MS } from "./socket.ts";

/*
 * Manages the two connections on which scripts run.
 *
 * Redis replies in request order, so a small reply waits behind any large ones. To keep revocations
 * fast, the `revocations` connection carries only revocations and the pulls that read recent events
 * or open a partition. Everything else, including scans and reads of old events, uses the `calls`
 * connection.
 *
 * After a failover, the two connections may lead to different primaries. They share one
 * `PartitionState`, which checks the replies on each against what the other has seen.
 */

/** The options of both connections. */
export interface RedisConnectionsOptions extends Omit<
  ScriptRunnerOptions,
  "client" | "state" | "waitMaxMs" | "isOpenElsewhere"
> {
  readonly target: RedisTarget;
  readonly connection: Omit<ConnectionOptions, "name">;
  /** Receives the outcome of every connection attempt and script, for logging. */
  readonly states: AvailabilityLog;
  /** Called whenever a connection becomes ready, including after a reconnect. */
  readonly onReady: () => void;
  /** Called when the nodes or primaries of a cluster may have changed. */
  readonly onNodes: () => void;
}

export class RedisConnections {
  /** The connection for everything except revocations. */
  readonly calls: ScriptRunner;
  /** The connection for revocations, and for pulls that read recent events or open a partition. */
  readonly revocations: ScriptRunner;
  /** The client behind `calls`, for requests about Redis itself. */
  readonly client: ScriptClient;
  /** The clients behind `calls` and `revocations`, in that order. */
  readonly clients: readonly ScriptClient[];
  readonly #connectWaitMs: number;
  readonly #sentinels: ConnectionOptions["sentinels"];
  #databaseError: DatabaseError | undefined;

  constructor(options: RedisConnectionsOptions) {
    this.client = this.#open("calls", options);
    const client = this.#open("revocations", options);
    this.calls = createRunner(this.client, options, (partition) =>
      this.revocations.isOpen(partition),
    );
    this.revocations = createRunner(client, options, (partition) => this.calls.isOpen(partition));
    this.clients = [this.client, client];
    this.#sentinels = options.connection.sentinels;
    // The checks at startup need a connection, so wait for Sentinels that are slow or disagree.
    const lookupMs =
      options.target.kind === "sentinel" ? 2 * CONNECT_TIMEOUT_MS + DISAGREEMENT_WAIT_MS : 0;
    this.#connectWaitMs = lookupMs + CONNECT_TIMEOUT_MS;
  }

  /**
   * Connects, waiting for one attempt at most. After that, the driver keeps trying in the
   * background. Rejects only if Redis refuses to select the database.
   */
  async connect(): Promise<void> {
    // Set a deadline, because a frozen Redis accepts the connection and then never replies.
    const deadlineMs = systemClock.monotonicMs() + this.#connectWaitMs;
    await waitWithDeadline(deadlineMs, this.#connectAll());
    if (this.#databaseError !== undefined) throw this.#databaseError;
  }

  async #connectAll(): Promise<void> {
    await Promise.all(
      this.clients.map(async (client) => {
        await client.connect().catch(ignore);
      }),
    );
    await this.prepare().catch(ignore);
  }

  /**
   * Loads the scripts into Redis if necessary, on `calls`, so that no revocation waits behind them.
   * Rejects while Redis is still loading its data.
   */
  async prepare(): Promise<void> {
    await preloadScripts(this.client);
  }

  /**
   * Returns the combined state of both connections. A partition counts as open only if it is open
   * on both.
   */
  health(): Pick<StoreHealth, "isConnected" | "openPartitions" | "outstanding" | "disconnects"> {
    const runners = [this.calls, this.revocations];
    const partitions = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);
    return {
      isConnected: runners.every(({ isConnected }) => isConnected),
      openPartitions: partitions.filter((partition) =>
        runners.every((runner) => runner.isOpen(partition)),
      ).length,
      outstanding: runners.reduce((sum, { outstanding }) => sum + outstanding.weight, 0),
      disconnects: runners.reduce((sum, { disconnects }) => sum + disconnects, 0),
    };
  }

  /**
   * Asks for the configuration epoch in which a majority of the Sentinels, or of a cluster's
   * primaries, names the node to which both connections lead. Returns undefined if there is no such
   * majority, or if any reply has a higher epoch. Never rejects, and takes 2 s at most.
   */
  async readEpoch(partition: number): Promise<number | undefined> {
    const [epoch, other] = await Promise.all(
      this.clients.map(async (client) => {
        if (client.status !== "ready") return undefined;
        if (client instanceof ClusterClient) return await client.readEpoch(partition);
        const socket = "stream" in client ? client.stream : undefined;
        const reported = await this.#sentinels?.readEpoch();
        return socket?.destroyed === false ? reported : undefined;
      }),
    );
    return epoch === other ? epoch : undefined;
  }

  /** Ends both connections. */
  async close(): Promise<void> {
    await Promise.all(this.clients.map(disconnect));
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
      this.prepare().catch(ignore);
      onReady();
    });
    for (const event of ["+node", "refresh"]) client.on(event, onNodes);
    return client;
  }
}

function createRunner(
  client: ScriptClient,
  options: RedisConnectionsOptions,
  isOpenElsewhere: ScriptRunnerOptions["isOpenElsewhere"],
): ScriptRunner {
  const state = options.states.addConnection();
  trackState(client, state);
  return new ScriptRunner({
    ...options,
    client,
    state,
    isOpenElsewhere,
    waitMaxMs: options.connection.commandTimeoutMs,
  });
}

/**
 * Closes a connection without waiting for the peer, which may be dead. A client that is not ready
 * has no calls in flight and may never emit `end`, so it is not awaited.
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
 * Records a connection's errors, disconnects and reconnects in its state. Without an error
 * listener, the driver would print the full errors.
 */
function trackState(client: ScriptClient, state: ConnectionState): void {
  for (const event of ["error", "node error"]) {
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
  // Connection failures are reported through events, and a script that failed to load is sent again
  // on its first use.
}
