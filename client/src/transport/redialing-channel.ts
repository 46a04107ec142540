/**
 * A channel to the authority that is dialled again when nobody answers on it.
 *
 * A peer may go without a word: a machine that lost its power, or a middlebox
 * that forgot the connection. TCP keeps trying for minutes, and keepalive needs
 * 30 s to be sure. Until then every call on that connection waits out its
 * deadline, although the authority may be there and would take a new connection.
 *
 * So the channel counts calls that one peer let run out. Two in a row, the second
 * sent after the first had run out, are taken for a dead connection; one slow
 * moment is not enough, however many calls it holds up. One is enough where the
 * same peer has answered on another channel since.
 *
 * The next channel is dialled beside the present one and takes its place when it
 * has shaken hands with somebody. Until then there is another dial every second,
 * because a network that heals does not revive what was dialled while it was dead.
 * A peer that shakes hands and then says nothing is slow and not gone. It is not
 * dialled over and over: the time until the next dial doubles, from 2 s to 8 s,
 * until somebody answers.
 */
import {
  type ChannelInterface,
  connectivityState,
  type ServiceError,
  status as Code,
} from "@grpc/grpc-js";

import type { Clock, Timer } from "../base/clock.js";

const DIAL_INTERVAL_MS = 1_000;
/** The dials on their way at once: a handshake may take as many intervals. */
const DIALS_MAX = 4;
const PATIENCE_MIN_MS = 2_000;
const PATIENCE_MAX_MS = 8_000;

/** The codes of failures that do not show that the peer is there. */
const SILENT_ABOUT_PEER: ReadonlySet<Code> = new Set([Code.UNAVAILABLE, Code.CANCELLED]);

/** The functions of a client of grpc-js that a channel needs. */
interface Dialled {
  close(): void;
  getChannel(): Pick<ChannelInterface, "getConnectivityState" | "watchConnectivityState">;
}

/** The parts of a redialing channel. */
interface RedialingChannelOptions<Client> {
  readonly clock: Clock;
  /** Opens a channel that shares no connection with the one before. */
  open(): Client;
  /** Called when another channel took the place of one that had been silent since `sinceMs`. */
  readonly onReplaced?: (sinceMs: number) => void;
  /** Called when `peer` answered a call that was sent at `sentAtMs`. */
  readonly onAnswered?: (peer: string, sentAtMs: number) => void;
}

/** One call on the channel. Its caller calls exactly one of the two methods, once. */
interface ChannelCall<Client> {
  readonly client: Client;
  /** Notes that the call ended, with an error of `peer` or of grpc-js; null is a success. */
  ended(peer: string, error: ServiceError | null): void;
  /** Notes that the deadline passed without a word of `peer`. */
  ranOut(peer: string): void;
}

/** The channel that the head of this file describes. */
export class RedialingChannel<Client extends Dialled> {
  readonly #options: RedialingChannelOptions<Client>;
  #client: Client;
  /** By silent peer, the time at which the first call ran out that it left without an answer. */
  #silentSinceMs = new Map<string, number>();
  #replacedAtMs = Number.NEGATIVE_INFINITY;
  /** The replacements since somebody answered. */
  #vainReplacements = 0;
  /** The times of the last call and of the last answer. */
  #calledAtMs = Number.NEGATIVE_INFINITY;
  #heardAtMs = Number.NEGATIVE_INFINITY;
  /** The dials on their way, oldest first, and the timer of the next one. */
  readonly #dials: Client[] = [];
  #nextDial: Timer | undefined;
  /** True from `connect` until the first call. */
  #isEarly = false;
  #isClosed = false;

  constructor(options: RedialingChannelOptions<Client>) {
    this.#options = options;
    this.#client = options.open();
  }

  /** The client of the present channel. */
  get client(): Client {
    return this.#client;
  }

  /** Connects before the first call, which then waits for no handshake. */
  connect(): void {
    this.#isEarly = !this.#isClosed && this.#calledAtMs === Number.NEGATIVE_INFINITY;
    if (this.#isEarly) this.#client.getChannel().getConnectivityState(true);
  }

  /** Starts a call. */
  call(): ChannelCall<Client> {
    const client = this.#client;
    const sentAtMs = this.#options.clock.monotonicMs();
    this.#calledAtMs = sentAtMs;
    this.#isEarly = false;
    return {
      client,
      ended: (peer, error) => {
        if (client !== this.#client) return;
        if (error?.code === Code.DEADLINE_EXCEEDED) this.#ranOut(peer, sentAtMs);
        else if (error === null || !SILENT_ABOUT_PEER.has(error.code)) {
          this.#answered(peer, sentAtMs);
        }
      },
      ranOut: (peer) => {
        if (client === this.#client) this.#ranOut(peer, sentAtMs);
      },
    };
  }

  /**
   * Notes that a peer answered a call on another channel, sent at `sentAtMs`. It says nothing of
   * any other peer.
   */
  answeredElsewhere(peer: string, sentAtMs: number): void {
    if (this.#isEarly && this.#hasFailed()) this.#connectAnew();
    const sinceMs = this.#silentSinceMs.get(peer);
    if (sinceMs !== undefined && sentAtMs >= sinceMs) this.#redial();
  }

  /** Dials again if the channel is in use and has heard nothing since `sinceMs`. */
  redialUnlessHeardSince(sinceMs: number): void {
    if (this.#isEarly) this.#connectAnew();
    if (this.#calledAtMs > Number.NEGATIVE_INFINITY && this.#heardAtMs < sinceMs) this.#redial();
  }

  /** Opens a new channel in place of the old one. Calls on the old one end as they may. */
  replace(): void {
    if (!this.#isClosed) this.#take(this.#options.open());
  }

  /** Closes the channel, for good. */
  close(): void {
    this.#isClosed = true;
    this.#isEarly = false;
    this.#stopDialling();
    this.#client.close();
  }

  #hasFailed(): boolean {
    const state = this.#client.getChannel().getConnectivityState(false);
    return state === connectivityState.TRANSIENT_FAILURE;
  }

  /** Replaces an early connection from an outage, on which the first call after it would fail. */
  #connectAnew(): void {
    this.replace();
    this.connect();
  }

  #answered(peer: string, sentAtMs: number): void {
    this.#heardAtMs = this.#options.clock.monotonicMs();
    this.#vainReplacements = 0;
    this.#silentSinceMs.delete(peer);
    if (this.#silentSinceMs.size === 0) this.#stopDialling();
    this.#options.onAnswered?.(peer, sentAtMs);
  }

  #ranOut(peer: string, sentAtMs: number): void {
    const sinceMs = this.#silentSinceMs.get(peer);
    if (sinceMs === undefined) {
      this.#silentSinceMs.set(peer, this.#options.clock.monotonicMs());
    } else if (sentAtMs >= sinceMs) {
      this.#redial();
    }
  }

  #redial(): void {
    if (this.#isClosed || this.#nextDial !== undefined) return;
    const patienceMs = PATIENCE_MIN_MS * 2 ** Math.max(0, this.#vainReplacements - 1);
    const sinceMs = this.#options.clock.monotonicMs() - this.#replacedAtMs;
    if (sinceMs < Math.min(PATIENCE_MAX_MS, patienceMs)) return;
    this.#dial();
  }

  #dial(): void {
    const client = this.#options.open();
    this.#dials.push(client);
    if (this.#dials.length > DIALS_MAX) this.#dials.shift()?.close();
    this.#nextDial = this.#options.clock.setTimer(DIAL_INTERVAL_MS, () => {
      this.#dial();
    });
    this.#awaitHandshake(client);
  }

  /** Connects a dial and waits. One that was closed is left alone: asked, it would connect again. */
  #awaitHandshake(client: Client): void {
    if (!this.#dials.includes(client)) return;
    const channel = client.getChannel();
    const state = channel.getConnectivityState(true);
    if (state === connectivityState.READY) {
      this.#shookHands(client);
      return;
    }
    channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, () => {
      this.#awaitHandshake(client);
    });
  }

  #shookHands(client: Client): void {
    const { clock, onReplaced } = this.#options;
    const sinceMs = Math.min(...this.#silentSinceMs.values());
    this.#dials.splice(this.#dials.indexOf(client), 1);
    this.#take(client);
    this.#replacedAtMs = clock.monotonicMs();
    this.#vainReplacements += 1;
    onReplaced?.(sinceMs);
  }

  #take(client: Client): void {
    this.#stopDialling();
    this.#silentSinceMs = new Map();
    this.#client.close();
    this.#client = client;
  }

  #stopDialling(): void {
    if (this.#nextDial === undefined) return;
    this.#nextDial.cancel();
    this.#nextDial = undefined;
    for (const client of this.#dials.splice(0)) client.close();
  }
}
