/**
 * A gRPC channel that follows the addresses of a DNS name (P-31).
 *
 * grpc-js resolves a name again only when a connection closes, so it would not notice an added
 * address, and has no API to request a lookup. But each new channel resolves its name, and channels
 * with equal options share their connections. Replacing the channel with an equal one therefore
 * connects to added addresses, drains removed ones, and leaves all other connections and their
 * streams as they are.
 *
 * Calls trigger the lookups, so an unused channel causes none. A channel that is used through one
 * long stream asks to connect instead.
 */
import { randomUUID } from "node:crypto";
import { isIP } from "node:net";

import {
  Channel,
  type ChannelCredentials,
  type ChannelInterface,
  type ChannelOptions,
  type ClientOptions,
  connectivityState,
} from "@grpc/grpc-js";

import type { Clock, Timer } from "../base/clock.js";
import type { Randomness } from "../base/random.js";

/** The name is looked up after the minimum plus a random part of the jitter, in ms. */
const INTERVAL_MIN_MS = 15_000;
const INTERVAL_JITTER_MS = 10_000;
/** How often a new channel is checked until it is connected, in ms. */
const CHECK_INTERVAL_MS = 1_000;

/** Matches `host:port`, `dns:host:port` and `dns://server/host:port`. The port is optional. */
const DNS_TARGET = /^(?:dns:(?:\/\/[^/]*\/)?)?([^:/[]+)(?::\d+)?$/;

interface Timing {
  readonly clock: Clock;
  readonly randomness: Randomness;
}

/** Returns the options for a client of `target`, with a refreshing channel if that is a DNS name. */
export function withDnsRefresh(
  target: string,
  options: ChannelOptions,
  timing: Timing,
): ClientOptions {
  const [, host] = DNS_TARGET.exec(target) ?? [];
  if (host === undefined || isIP(host) !== 0) return options;
  // A local pool would end with its channel. A unique option keeps connections apart just as well.
  const { "grpc.use_local_subchannel_pool": isLocal, ...pooled } = options;
  return {
    ...pooled,
    ...(isLocal === 1 && { "coatcheck.pool": randomUUID() }),
    channelFactoryOverride: (_: string, credentials: ChannelCredentials, all: ChannelOptions) =>
      new RefreshingChannel(() => new Channel(target, credentials, all), timing),
  };
}

class RefreshingChannel implements ChannelInterface {
  readonly #open: () => Channel;
  readonly #timing: Timing;
  #current: Channel;
  /** The channel that is resolving and connecting, and the timer of its next check. */
  #next: { readonly channel: Channel; readonly check: Timer } | undefined;
  /** The time of the next lookup; undefined until the first call. */
  #nextLookupAtMs: number | undefined;

  constructor(open: () => Channel, timing: Timing) {
    this.#open = open;
    this.#timing = timing;
    this.#current = open();
  }

  /** @public Called by grpc-js. */
  createCall(...args: Parameters<Channel["createCall"]>): ReturnType<Channel["createCall"]> {
    // This throws if the channel is closed.
    const call = this.#current.createCall(...args);
    this.#lookUpIfDue();
    return call;
  }

  /** @public Called by grpc-js. */
  close(): void {
    this.#dropNext();
    this.#current.close();
  }

  /** @public Called through `ChannelInterface`. */
  getTarget(): string {
    return this.#current.getTarget();
  }

  /** @public Called through `ChannelInterface`. */
  getConnectivityState(tryToConnect: boolean): connectivityState {
    if (tryToConnect && this.#nextLookupAtMs !== undefined) this.#lookUpIfDue();
    return this.#current.getConnectivityState(tryToConnect);
  }

  /** @public Called through `ChannelInterface`. */
  watchConnectivityState(...args: Parameters<Channel["watchConnectivityState"]>): void {
    this.#current.watchConnectivityState(...args);
  }

  /** @public Required by `ChannelInterface`. */
  getChannelzRef(): ReturnType<Channel["getChannelzRef"]> {
    return this.#current.getChannelzRef();
  }

  #lookUpIfDue(): void {
    const { clock, randomness } = this.#timing;
    const nowMs = clock.monotonicMs();
    if (nowMs < (this.#nextLookupAtMs ?? nowMs)) return;
    if (this.#nextLookupAtMs !== undefined) this.#refresh();
    this.#nextLookupAtMs = nowMs + INTERVAL_MIN_MS + randomness.fraction() * INTERVAL_JITTER_MS;
  }

  #refresh(): void {
    this.#dropNext();
    const channel = this.#open();
    channel.getConnectivityState(true);
    this.#checkLater(channel);
  }

  /** If the lookup fails, or none of its addresses accepts a connection, the current ones stay. */
  #checkLater(channel: Channel): void {
    const check = this.#timing.clock.setTimer(CHECK_INTERVAL_MS, () => {
      const state = channel.getConnectivityState(false);
      if (state === connectivityState.READY) {
        this.#next = undefined;
        this.#current.close();
        this.#current = channel;
      } else if (state === connectivityState.CONNECTING) this.#checkLater(channel);
      else this.#dropNext();
    });
    this.#next = { channel, check };
  }

  #dropNext(): void {
    this.#next?.check.cancel();
    this.#next?.channel.close();
    this.#next = undefined;
  }
}
