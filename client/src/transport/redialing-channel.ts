/**
 * A gRPC channel to the authority that reconnects when its peer stops responding.
 *
 * A peer can disappear silently, for example if a machine loses power or a middlebox drops the
 * connection. TCP retries for minutes and keepalive needs 30 s. Until then, every call on that
 * connection times out, even if the authority would accept a new connection.
 *
 * The channel therefore tracks timeouts per peer. It considers a connection dead after two
 * consecutive timeouts, if the second call was sent after the first had timed out. One stall is not
 * enough, however many calls it affects. A single timeout is enough if the same peer has since
 * responded on another channel.
 *
 * A new channel is dialled alongside the current one, and replaces it after a successful handshake.
 * Until then another dial starts every second, because a connection attempt made during a network
 * failure does not recover when the network does.
 *
 * A peer that completes handshakes but does not respond to calls is slow rather than gone. To avoid
 * redialling it constantly, the delay between replacements doubles from 2 s to 8 s until a response
 * arrives.
 */
import {
  type ChannelInterface,
  connectivityState,
  type ServiceError,
  status as Code,
} from "@grpc/grpc-js";

import type { Clock, Timer } from "../base/clock.js";
import { inBackground } from "../tracing/background.js";

const DIAL_INTERVAL_MS = 1_000;
/**
 * The maximum number of concurrent dials, which gives each handshake this many intervals to
 * complete.
 */
const DIALS_MAX = 4;
const REDIAL_BACKOFF_MIN_MS = 2_000;
const REDIAL_BACKOFF_MAX_MS = 8_000;

/** The status codes that do not prove that the peer is reachable. */
const INCONCLUSIVE_CODES: ReadonlySet<Code> = new Set([Code.UNAVAILABLE, Code.CANCELLED]);

/** The methods of a grpc-js client that the channel uses. */
export interface ChannelClient {
  close(): void;
  getChannel(): Pick<ChannelInterface, "getConnectivityState" | "watchConnectivityState">;
}

interface RedialingChannelOptions<Client> {
  readonly clock: Clock;
  /** Opens a channel that shares no connection with the previous one. */
  open(): Client;
  /**
   * True if a new channel can reach other peers. The two timeouts may then be from different peers,
   * if none has responded in between.
   */
  readonly hasSparePeers?: boolean;
  /** Called after replacing a channel that had been unresponsive since `sinceMs`. */
  readonly onReplaced?: (sinceMs: number) => void;
  /** Called when `peer` answered a call that was sent at `sentAtMs`. */
  readonly onResponse?: (peer: string, sentAtMs: number) => void;
}

/**
 * One call on the channel. The caller must report its result with exactly one of the two methods.
 */
interface ChannelCall<Client> {
  readonly client: Client;
  /**
   * Records that the call completed. `error` comes from the peer or from grpc-js, and is null on
   * success.
   */
  recordEnd(peer: string, error: ServiceError | null): void;
  /** Records that the deadline passed without a response from `peer`. */
  recordTimeout(peer: string): void;
}

/**
 * A channel that replaces unresponsive connections. The comment at the top of this file has the
 * rules.
 */
export class RedialingChannel<Client extends ChannelClient> {
  readonly #options: RedialingChannelOptions<Client>;
  #client: Client;
  /** For each unresponsive peer, the time of its first timeout since its last response. */
  #silentSinceMs = new Map<string, number>();
  #replacedAtMs = Number.NEGATIVE_INFINITY;
  #replacementsSinceResponse = 0;
  #lastCallAtMs = Number.NEGATIVE_INFINITY;
  #lastResponseAtMs = Number.NEGATIVE_INFINITY;
  /** The dials in progress, oldest first. */
  readonly #dials: Client[] = [];
  #nextDial: Timer | undefined;
  /** True from `connect` until the first call. */
  #isPreconnecting = false;
  #isClosed = false;

  constructor(options: RedialingChannelOptions<Client>) {
    this.#options = options;
    this.#client = options.open();
  }

  get client(): Client {
    return this.#client;
  }

  /** Connects ahead of the first call, so that the call does not wait for a handshake. */
  connect(): void {
    this.#isPreconnecting = !this.#isClosed && this.#lastCallAtMs === Number.NEGATIVE_INFINITY;
    if (this.#isPreconnecting) this.#client.getChannel().getConnectivityState(true);
  }

  call(): ChannelCall<Client> {
    const client = this.#client;
    const sentAtMs = this.#options.clock.monotonicMs();
    this.#lastCallAtMs = sentAtMs;
    this.#isPreconnecting = false;
    return {
      client,
      recordEnd: (peer, error) => {
        if (client !== this.#client) return;
        if (error?.code === Code.DEADLINE_EXCEEDED) this.#recordTimeout(peer, sentAtMs);
        else if (error === null || !INCONCLUSIVE_CODES.has(error.code)) {
          this.#recordResponse(peer, sentAtMs);
        }
      },
      recordTimeout: (peer) => {
        if (client === this.#client) this.#recordTimeout(peer, sentAtMs);
      },
    };
  }

  /**
   * Records that a peer responded on another channel to a call sent at `sentAtMs`. If that peer is
   * unresponsive on this channel, this channel redials.
   */
  recordResponseElsewhere(peer: string, sentAtMs: number): void {
    if (this.#isPreconnecting && this.#hasFailed()) this.#reconnect();
    const sinceMs = this.#silentSinceMs.get(peer);
    if (sinceMs !== undefined && sentAtMs >= sinceMs) this.#redial();
  }

  /** Redials if the channel is in use and has received no response since `sinceMs`. */
  redialIfSilentSince(sinceMs: number): void {
    if (this.#isPreconnecting) this.#reconnect();
    if (this.#lastCallAtMs > Number.NEGATIVE_INFINITY && this.#lastResponseAtMs < sinceMs)
      this.#redial();
  }

  /** Replaces the channel immediately. Calls on the old one are left to complete or fail. */
  replace(): void {
    if (!this.#isClosed) this.#switchTo(this.#options.open());
  }

  /** Replaces the channel with `client` if that is connected. Returns true if it did. */
  adopt(client: Client): boolean {
    if (this.#isClosed) return false;
    if (client.getChannel().getConnectivityState(false) !== connectivityState.READY) return false;
    this.#switchTo(client);
    return true;
  }

  /**
   * Closes the channel permanently.
   *
   * @public Called through an interface in routes.ts.
   */
  close(): void {
    this.#isClosed = true;
    this.#isPreconnecting = false;
    this.#stopDialling();
    this.#client.close();
  }

  #hasFailed(): boolean {
    const state = this.#client.getChannel().getConnectivityState(false);
    return state === connectivityState.TRANSIENT_FAILURE;
  }

  /**
   * Replaces a connection that `connect` attempted during an outage, which would fail the first
   * call.
   */
  #reconnect(): void {
    this.replace();
    this.connect();
  }

  #recordResponse(peer: string, sentAtMs: number): void {
    this.#lastResponseAtMs = this.#options.clock.monotonicMs();
    this.#replacementsSinceResponse = 0;
    this.#silentSinceMs.delete(peer);
    if (this.#silentSinceMs.size === 0) this.#stopDialling();
    this.#options.onResponse?.(peer, sentAtMs);
  }

  #recordTimeout(peer: string, sentAtMs: number): void {
    const isSecond = [...this.#silentSinceMs].some(
      ([other, sinceMs]) =>
        sentAtMs >= sinceMs &&
        (other === peer ||
          (this.#options.hasSparePeers === true && this.#lastResponseAtMs < sinceMs)),
    );
    if (!this.#silentSinceMs.has(peer)) {
      this.#silentSinceMs.set(peer, this.#options.clock.monotonicMs());
    }
    if (isSecond) this.#redial();
  }

  #redial(): void {
    if (this.#isClosed || this.#nextDial !== undefined) return;
    const backoffMs = REDIAL_BACKOFF_MIN_MS * 2 ** Math.max(0, this.#replacementsSinceResponse - 1);
    const sinceMs = this.#options.clock.monotonicMs() - this.#replacedAtMs;
    if (sinceMs < Math.min(REDIAL_BACKOFF_MAX_MS, backoffMs)) return;
    inBackground(() => {
      this.#dial();
    });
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

  /**
   * Starts a dial and waits for its handshake. A closed dial is skipped, because querying it would
   * reconnect it.
   */
  #awaitHandshake(client: Client): void {
    if (!this.#dials.includes(client)) return;
    const channel = client.getChannel();
    const state = channel.getConnectivityState(true);
    if (state === connectivityState.READY) {
      this.#onHandshake(client);
      return;
    }
    channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, () => {
      this.#awaitHandshake(client);
    });
  }

  #onHandshake(client: Client): void {
    const { clock, onReplaced } = this.#options;
    const sinceMs = Math.min(...this.#silentSinceMs.values());
    this.#dials.splice(this.#dials.indexOf(client), 1);
    this.#switchTo(client);
    this.#replacedAtMs = clock.monotonicMs();
    this.#replacementsSinceResponse += 1;
    onReplaced?.(sinceMs);
  }

  #switchTo(client: Client): void {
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
