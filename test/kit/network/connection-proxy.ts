import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

/** The client name of one of the two Redis connections of a store, without its prefix. */
type ConnectionName = "calls" | "revocations";

interface Link {
  readonly client: Socket;
  readonly redis: Socket;
  name: string | undefined;
}

/** A Redis proxy that can stall or reset each connection of a store separately. */
export class ConnectionProxy {
  /** The port to which new connections lead. */
  targetPort: number;
  readonly #server: Server;
  readonly #links = new Set<Link>();
  readonly #held = new Set<string>();

  private constructor(targetPort: number) {
    this.targetPort = targetPort;
    this.#server = createServer({ noDelay: true }, (client) => {
      const redis = connect({ port: this.targetPort, host: "127.0.0.1", noDelay: true });
      const link: Link = { client, redis, name: undefined };
      this.#links.add(link);
      client.on("data", (bytes) => {
        // It comes with the first bytes of a connection.
        link.name ??= /setname\r\n\$\d+\r\ncoatcheck-(\w+)/i.exec(bytes.toString("latin1"))?.[1];
        if (this.#held.has(link.name ?? "")) redis.pause();
        redis.write(bytes);
      });
      redis.on("data", (bytes) => client.write(bytes));
      for (const [from, to] of [
        [client, redis],
        [redis, client],
      ] as const) {
        from.on("error", () => undefined);
        from.on("close", () => {
          to.destroy();
          this.#links.delete(link);
        });
      }
    });
  }

  static async start(targetPort: number): Promise<ConnectionProxy> {
    const proxy = new ConnectionProxy(targetPort);
    await new Promise<void>((resolve) => {
      proxy.#server.listen(0, "127.0.0.1", resolve);
    });
    return proxy;
  }

  get url(): string {
    return `redis://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Withholds the replies of a connection, also after it reconnects. Commands still reach Redis. */
  hold(name: ConnectionName): void {
    this.#held.add(name);
    for (const { redis } of this.#of(name)) redis.pause();
  }

  /** Lets the replies come that were held back. */
  release(name: ConnectionName): void {
    this.#held.delete(name);
    for (const { redis } of this.#of(name)) redis.resume();
  }

  /** Sends a TCP reset to the store. */
  reset(name: ConnectionName): void {
    for (const { client } of this.#of(name)) client.resetAndDestroy();
  }

  async close(): Promise<void> {
    for (const { client } of this.#links) client.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #of(name: ConnectionName): readonly Link[] {
    return [...this.#links].filter((link) => link.name === name);
  }
}
