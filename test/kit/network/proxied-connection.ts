import { connect, type Socket } from "node:net";

import { systemClock, type Timer } from "#server/base/clock.js";

import { SEED } from "../random/seed.js";
import { seededRandom } from "../random/seeded-random.js";

const random = seededRandom(SEED);

/** The way in which bytes travel. */
export type Direction = "client-to-server" | "server-to-client";

/** The server behind a proxy. */
export interface Target {
  port: number;
  readonly host: string;
}

/** Held bytes per lane, above which the source is no longer read. */
const HELD_BYTES_MAX = 16 * 1024 * 1024;

type Mode = "open" | "cut" | "blackhole";

/** The state of the network that every connection obeys. */
export interface Weather {
  mode: Mode;
  delayMs: number;
  jitterMs: number;
  /** The most bytes that are written at once. */
  crumbBytes: number;
  /** The bytes that a connection may still bring from the server before it is reset. */
  resetAfterBytes: number;
  readonly stalled: Set<Direction>;
  readonly bytes: Record<Direction, number>;
  /** The times that it hindered something. */
  hindered: number;
}

/** A connection through the proxy: a socket at each end and a lane each way. */
export class CutConnection {
  /** A blackhole took some of its bytes, so it can never be right again. */
  lost: boolean;
  /** Bytes that came from the server, since somebody began to count. */
  broughtBytes = 0;
  readonly #client: Socket;
  readonly #upstream: Socket | undefined;
  readonly #lanes: readonly Lane[];

  constructor(client: Socket, target: Target, weather: Weather) {
    this.#client = client;
    this.lost = weather.mode === "blackhole";
    if (this.lost) {
      client.on("error", () => undefined).resume();
      this.#lanes = [];
      return;
    }
    const upstream = connect({ ...target, allowHalfOpen: true, noDelay: true });
    this.#upstream = upstream;
    const isLost = (): boolean => this.lost;
    const both = { weather, isLost, onDelivered: () => undefined };
    this.#lanes = [
      new Lane({ source: client, sink: upstream, direction: "client-to-server", ...both }),
      new Lane({
        ...both,
        source: upstream,
        sink: client,
        direction: "server-to-client",
        onDelivered: (bytes) => {
          this.broughtBytes += bytes;
          if (this.broughtBytes <= weather.resetAfterBytes) return;
          weather.hindered += 1;
          this.reset();
        },
      }),
    ];
  }

  /** Runs `then` when both of its sockets are closed. */
  onClosed(then: () => void): void {
    const sockets = [this.#client, this.#upstream].filter((socket) => socket !== undefined);
    for (const socket of sockets) {
      socket.once("close", () => {
        if (sockets.every((each) => each.closed)) then();
      });
    }
  }

  get clientIsOpen(): boolean {
    return !this.#client.destroyed;
  }

  flush(): void {
    for (const lane of this.#lanes) lane.flush();
  }

  reset(): void {
    for (const lane of this.#lanes) lane.close();
    this.#client.resetAndDestroy();
    this.#upstream?.resetAndDestroy();
  }
}

type Item =
  | { readonly kind: "bytes"; readonly chunk: Buffer; readonly dueAtMs: number }
  | { readonly kind: "end" | "reset"; readonly dueAtMs: number };

interface LaneOptions {
  readonly source: Socket;
  readonly sink: Socket;
  readonly direction: Direction;
  readonly weather: Weather;
  readonly isLost: () => boolean;
  readonly onDelivered: (bytes: number) => void;
}

/** One direction of one connection: a queue between two sockets. Ends queue behind bytes. */
class Lane {
  readonly #options: LaneOptions;
  readonly #queue: Item[] = [];
  #heldBytes = 0;
  #lastDueAtMs = 0;
  #ended = false;
  #timer: Timer | undefined;

  constructor(options: LaneOptions) {
    this.#options = options;
    const { source, sink } = options;
    source.on("data", (chunk: Buffer) => {
      this.#heldBytes += chunk.length;
      if (this.#heldBytes > HELD_BYTES_MAX) source.pause();
      const { crumbBytes, delayMs, jitterMs } = options.weather;
      if (chunk.length > crumbBytes || delayMs + jitterMs > 0) options.weather.hindered += 1;
      for (let from = 0; from < chunk.length; from += crumbBytes) {
        const crumb = chunk.subarray(from, from + crumbBytes);
        this.#push({ kind: "bytes", chunk: crumb, dueAtMs: this.#dueAtMs() });
      }
    });
    source.on("end", () => {
      this.#ended = true;
      this.#push({ kind: "end", dueAtMs: this.#dueAtMs() });
    });
    source.on("close", (hadError) => {
      if (hadError || !this.#ended) this.#push({ kind: "reset", dueAtMs: this.#dueAtMs() });
    });
    // The close event follows, and says all there is to pass on.
    source.on("error", () => undefined);
    sink.on("drain", () => {
      this.flush();
    });
  }

  flush(): void {
    this.#timer?.cancel();
    for (let item = this.#queue[0]; item !== undefined; item = this.#queue[0]) {
      if (this.#held || this.#options.sink.writableNeedDrain) return;
      const waitMs = item.dueAtMs - systemClock.monotonicMs();
      if (waitMs > 0) {
        this.#timer = systemClock.setTimer(waitMs, () => {
          this.flush();
        });
        return;
      }
      this.#queue.shift();
      this.#deliver(item);
    }
  }

  close(): void {
    this.#timer?.cancel();
    this.#queue.length = 0;
    this.#ended = true;
  }

  get #held(): boolean {
    return this.#options.weather.stalled.has(this.#options.direction);
  }

  #dueAtMs(): number {
    const { delayMs, jitterMs } = this.#options.weather;
    const dueAtMs = systemClock.monotonicMs() + delayMs + jitterMs * random();
    this.#lastDueAtMs = Math.max(dueAtMs, this.#lastDueAtMs);
    return this.#lastDueAtMs;
  }

  #push(item: Item): void {
    if (this.#options.isLost() || this.#held) this.#options.weather.hindered += 1;
    if (this.#options.isLost()) {
      if (item.kind === "bytes") this.#heldBytes -= item.chunk.length;
      return;
    }
    this.#queue.push(item);
    this.flush();
  }

  #deliver(item: Item): void {
    const { source, sink, direction, weather, onDelivered } = this.#options;
    switch (item.kind) {
      case "bytes":
        this.#heldBytes -= item.chunk.length;
        if (this.#heldBytes <= HELD_BYTES_MAX) source.resume();
        if (!sink.writable) return;
        weather.bytes[direction] += item.chunk.length;
        sink.write(item.chunk);
        onDelivered(item.chunk.length);
        return;
      case "end":
        sink.end();
        return;
      case "reset":
        sink.resetAndDestroy();
        return;
    }
  }
}
