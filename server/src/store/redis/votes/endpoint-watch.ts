import { systemClock, type Timer } from "../../../base/clock.js";
import { PARTITION_COUNT } from "../../../session/partition.js";
import type { RedisConnections } from "../connection/redis-connections.js";
import type { ScriptClient } from "../scripts/script-loader.js";

/** The pause between two checks of the endpoint, in ms. Each opens a connection. */
const INTERVAL_MS = 1_000;

interface EndpointWatchOptions {
  readonly connections: RedisConnections;
  /** False if the endpoint is checked only while this instance cannot serve. */
  readonly isVoter: boolean;
  /** Returns `INFO replication` from a new connection. */
  readonly readEndpoint: () => Promise<string>;
  /** Returns the instance's other connections, which move too. */
  readonly otherClients: () => readonly (ScriptClient | undefined)[];
}

/**
 * Moves an instance to the primary behind its endpoint (P-137). A replaced primary may keep its
 * connections open, and its majority with them.
 */
export class EndpointWatch {
  readonly #options: EndpointWatchOptions;
  #timer: Timer | undefined;
  #hasStopped = false;
  #wasOpen = true;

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
    const { connections, isVoter, readEndpoint, otherClients } = this.#options;
    const { isConnected, openPartitions } = connections.health();
    // A new generation closes a partition for a moment, so it takes two checks to count.
    const isServing = openPartitions === PARTITION_COUNT || this.#wasOpen;
    this.#wasOpen = openPartitions === PARTITION_COUNT;
    if (!isConnected || (isServing && !isVoter)) return;
    const endpoint = await readEndpoint();
    const infos = await Promise.all(connections.clients.map((each) => each.info("replication")));
    // An instance that serves moves only to a successor, because a name can lead to an old primary.
    const mustMove = infos
      .map((info) => idIn(info, "master_replid"))
      .filter((id) => id !== idIn(endpoint, "master_replid"))
      .some((id) => !isServing || id === idIn(endpoint, "master_replid2"));
    if (!mustMove || !endpoint.includes("role:master") || this.#hasStopped) return;
    for (const client of [...connections.clients, ...otherClients()]) client?.disconnect(true);
  }
}

function idIn(info: string, field: string): string | undefined {
  return new RegExp(`^${field}:(\\w+)`, "m").exec(info)?.[1];
}

function ignore(): void {
  // The next check tries again.
}
