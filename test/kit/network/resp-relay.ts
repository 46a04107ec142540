import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

import type { RedisServer } from "../redis/start-redis.js";

/**
 * A proxy that understands Redis, as Envoy does: a client keeps its connection while the Redis
 * behind it is replaced, between two exchanges. So nothing tells the client.
 */
export class ExchangeProxy {
  readonly #server: Server;
  readonly #passages = new Set<Passage>();
  #port: number;
  #accepted = 0;

  private constructor(port: number) {
    this.#port = port;
    this.#server = createServer({ noDelay: true }, (client) => {
      this.#accepted += 1;
      const passage = new Passage(client, this.#port);
      this.#passages.add(passage);
      client.on("close", () => this.#passages.delete(passage));
    });
  }

  static async start({ port }: RedisServer): Promise<ExchangeProxy> {
    const proxy = new ExchangeProxy(port);
    await new Promise<void>((resolve) => {
      proxy.#server.listen(0, "127.0.0.1", resolve);
    });
    return proxy;
  }

  get url(): string {
    return `redis://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** The connections that clients have ever made. */
  get accepted(): number {
    return this.#accepted;
  }

  /** Has every connection lead to another Redis, once it has the replies to what was sent. */
  turnTo({ port }: RedisServer): void {
    this.#port = port;
    for (const passage of this.#passages) passage.turnTo(port);
  }

  async close(): Promise<void> {
    for (const passage of this.#passages) passage.end();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

/** The connection of one client. */
class Passage {
  readonly #client: Socket;
  #redis: Socket;
  /** The port of the next Redis, until the present one owes nothing. */
  #nextPort: number | undefined;
  /** Commands that wait for the next Redis. */
  #waiting: Buffer[] = [];
  #owed = 0;
  #asked: Buffer = Buffer.alloc(0);
  /** The client's HELLO: the next Redis has to speak the same version of the protocol. */
  #greeting: Buffer | undefined;

  constructor(client: Socket, port: number) {
    this.#client = client;
    this.#redis = this.#dial(port);
    client.on("data", (bytes) => {
      const { whole, rest } = split(Buffer.concat([this.#asked, bytes]));
      this.#asked = rest;
      this.#greeting ??= whole.find((command) => /^\*\d+\r\n\$5\r\nhello\r/i.test(String(command)));
      this.#waiting.push(...whole);
      this.#send();
    });
    client.on("error", () => undefined);
    client.on("close", () => this.#redis.destroy());
  }

  turnTo(port: number): void {
    this.#nextPort = port;
    this.#send();
  }

  end(): void {
    this.#client.destroy();
  }

  #send(): void {
    if (this.#nextPort !== undefined) {
      if (this.#owed > 0) return;
      this.#redis.destroy();
      this.#redis = this.#dial(this.#nextPort, this.#greeting);
      this.#nextPort = undefined;
    }
    this.#owed += this.#waiting.length;
    for (const command of this.#waiting.splice(0)) this.#redis.write(command);
  }

  #dial(port: number, greeting?: Buffer): Socket {
    const redis = connect({ port, host: "127.0.0.1", noDelay: true });
    let told: Buffer = Buffer.alloc(0);
    let isGreeted = greeting === undefined;
    if (greeting !== undefined) redis.write(greeting);
    redis.on("data", (bytes) => {
      const { whole, rest } = split(Buffer.concat([told, bytes]));
      told = rest;
      const replies = isGreeted ? whole : whole.slice(1);
      isGreeted ||= whole.length > 0;
      this.#owed -= replies.length;
      for (const reply of replies) this.#client.write(reply);
      this.#send();
    });
    redis.on("error", () => undefined);
    redis.on("close", () => {
      if (redis === this.#redis) this.#client.destroy();
    });
    return redis;
  }
}

/** Splits bytes into the whole commands or replies that they begin with, and the rest. */
function split(bytes: Buffer): { readonly whole: readonly Buffer[]; readonly rest: Buffer } {
  const whole: Buffer[] = [];
  let from = 0;
  for (let end = endOf(bytes, from); end !== undefined; end = endOf(bytes, from)) {
    whole.push(bytes.subarray(from, end));
    from = end;
  }
  return { whole, rest: bytes.subarray(from) };
}

/** The values that follow each kind of list, for one of its items. */
const LISTS: Readonly<Record<string, number>> = { "*": 1, "~": 1, "%": 2 };

/** Finds the end of the value that begins at an offset; undefined: some of it is still to come. */
function endOf(bytes: Buffer, from: number): number | undefined {
  const line = bytes.indexOf("\r\n", from);
  if (line < 0) return undefined;
  const type = String.fromCharCode(bytes[from] ?? 0);
  const size = Number(bytes.toString("latin1", from + 1, line));
  let end: number | undefined = line + 2;
  if ("$=!".includes(type) && size >= 0) end += size + 2;
  const values = size * (LISTS[type] ?? 0);
  for (let value = 0; value < values && end !== undefined; value += 1) end = endOf(bytes, end);
  return end === undefined || end > bytes.length ? undefined : end;
}
