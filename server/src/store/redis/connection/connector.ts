import { Socket } from "node:net";

import { AbstractConnector, type RedisOptions } from "ioredis";

import type { Address } from "./redis-url.ts";
import type { OpenSocket } from "./socket.ts";

/*
 * Supplies the driver with sockets.
 *
 * The driver creates connections of its own, for cluster nodes and for each refresh of the slot
 * map, from copies of old options. A connector class is copied with those options, so it is the one
 * hook that gives every connection the current credentials.
 */

/** One connection attempt, and the socket that results from it. */
export interface Attempt {
  /** Aborts when the attempt fails or is cancelled, or when its socket closes. */
  readonly signal: AbortSignal;
  /** Closes the socket with an error, so that the driver connects again. Valid until the abort. */
  readonly reconnect: (reason: Error) => void;
}

/** The steps of a connection attempt. */
interface Route {
  /** Called with the options of each new connection, and may change them. */
  readonly prepare?: (options: RedisOptions) => void;
  /** Finds the address to connect to. By default, that is the host and port in the options. */
  readonly locate?: ((attempt: Attempt) => Promise<Address>) | undefined;
  readonly open: OpenSocket;
}

/** Returns a value for the driver's `Connector` option. */
export function connectorTo(route: Route): new (options: unknown) => AbstractConnector {
  return class extends Connector {
    constructor(options: unknown) {
      super(route, options as RedisOptions);
    }
  };
}

class Connector extends AbstractConnector {
  readonly #route: Route;
  readonly #address: Address;
  #attempt: AbortController | undefined;
  #socket: Socket | undefined;

  constructor(route: Route, options: RedisOptions) {
    const { host = "", port = 0, disconnectTimeout = 0 } = options;
    super(disconnectTimeout);
    this.#route = route;
    this.#address = { host, port };
    route.prepare?.(options);
  }

  /**
   * Never rejects, because the driver would not connect again. A failure is returned as a destroyed
   * socket, for which the driver emits `firstError` and applies its retry strategy.
   */
  override async connect(): Promise<Socket> {
    const attempt = new AbortController();
    const { signal } = attempt;
    this.#attempt = attempt;
    delete this.firstError;
    try {
      const located = await this.#route.locate?.({
        signal,
        reconnect: (reason) => this.#socket?.destroy(reason),
      });
      signal.throwIfAborted();
      this.stream = this.#socket = this.#route.open(located ?? this.#address);
      return this.#socket.once("close", () => {
        attempt.abort();
      });
    } catch (error) {
      if (!signal.aborted && error instanceof Error) this.firstError = error;
      attempt.abort();
      return new Socket().destroy();
    }
  }

  override disconnect(): void {
    this.#attempt?.abort();
    // For a closed socket, the driver's timer would only delay the exit of the process.
    if (this.#socket?.destroyed === false) super.disconnect();
  }
}
