/**
 * A grpc-js channel that hands each dial to the owner's `Peer`, including grpc-js's own reconnects.
 *
 * grpc-js has no API to delay a dial, end a handshake or send a ping, so this uses private members
 * of the SDK's own channels and subchannels. If one is missing, it warns and does without it.
 */
import { once } from "node:events";
import type { ClientHttp2Session } from "node:http2";
import { connect, type NetConnectOpts, type Socket } from "node:net";
import { promisify } from "node:util";

import {
  CallCredentials,
  Channel,
  connectivityState,
  type experimental,
  Metadata,
  status,
} from "@grpc/grpc-js";

import { realClock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import { inBackground } from "../tracing/background.ts";
import type { AttemptListener, Dial } from "./owner/peer.ts";
import { CHANNEL_CLOSED } from "./service-error.ts";

/** A connection that ends this soon after its handshake was dropped by the peer, in ms. */
const DROPPED_WITHIN_MS = 1_000;
/** How often a connection that takes no further calls is checked, until it has none, in ms. */
const LINGER_MS = 1_000;
/** Beyond this number of held calls, the oldest is sent, unless it has ended. */
const HELD_MAX = 256;

interface Transport {
  readonly session?: ClientHttp2Session;
  readonly activeCalls?: ReadonlySet<unknown>;
}

interface Connector {
  connect: (...args: unknown[]) => Promise<Transport>;
  tcpConnect: (address: NetConnectOpts) => Promise<Socket>;
  createSession: (secured: { readonly socket: Socket }, ...rest: unknown[]) => Promise<unknown>;
}

interface Subchannel extends experimental.SubchannelInterface {
  readonly connector?: Connector;
  readonly refcount?: number;
  resetBackoff?(): void;
  readonly transport?: Transport | null;
}

interface InternalChannel {
  subchannelPool?: { getOrCreateSubchannel?: (...args: unknown[]) => Subchannel };
  readonly resolvingLoadBalancer?: { updateResolution?: () => void };
}

interface Context {
  /** Passes a dial to the owner, and returns the function that withdraws it. */
  readonly schedule: (address: string, dial: Omit<Dial, "priority">) => () => void;
  readonly logger?: Logger | undefined;
}

let hasWarned = false;

/** The channels that share a subchannel. The client of the newest one schedules its dials. */
const users = new WeakMap<Subchannel, ScheduledChannel[]>();
/** Clients that share a connection share its ping, because Node allows only ten at a time. */
const pings = new WeakMap<ClientHttp2Session, Promise<unknown>>();

export class ScheduledChannel extends Channel {
  /** Opens an equal channel, if this one follows the addresses of a DNS name. */
  reopen: (() => ScheduledChannel) | undefined;
  readonly #context: Context;
  readonly #internal = (Reflect.get(this, "internalChannel") ?? {}) as InternalChannel;
  readonly #subchannels = new Map<string, Subchannel>();
  readonly #held: ((error?: Error) => void)[] = [];
  #mayHold = false;
  #isClosed = false;

  constructor(context: Context, ...args: ConstructorParameters<typeof Channel>) {
    super(...args);
    this.#context = context;
    const { subchannelPool: pool, resolvingLoadBalancer: resolver } = this.#internal;
    const isKnown =
      this.#has(this, "internalChannel") &&
      this.#has(this.#internal, "subchannelPool", "resolvingLoadBalancer") &&
      this.#has(pool, "getOrCreateSubchannel") &&
      this.#has(resolver, "updateResolution");
    const getOrCreate = pool?.getOrCreateSubchannel?.bind(pool);
    if (!isKnown || !pool || !getOrCreate) return;
    const join = (...rest: unknown[]): Subchannel => this.#join(getOrCreate(...rest));
    // The pool may be the global one, which must stay as it is.
    this.#internal.subchannelPool = new Proxy(pool, {
      get: (_, key): unknown => (key === "getOrCreateSubchannel" ? join : Reflect.get(pool, key)),
    });
  }

  /** True if the channel has no connection, and the owner is scheduling its dials. */
  get isDialling(): boolean {
    return this.#subchannels.size > 0 && this.is(connectivityState.CONNECTING);
  }

  is(state: connectivityState): boolean {
    return (
      state === (this.#isClosed ? connectivityState.SHUTDOWN : this.getConnectivityState(false))
    );
  }

  /** True while calls wait for a ping, so that a stalled peer finds no backlog of expired calls. */
  get isHolding(): boolean {
    if (!this.#mayHold) return false;
    const sessions = [...this.#subchannels.values()].flatMap((it) => it.transport?.session ?? []);
    return sessions.length > 0 && sessions.every((session) => pings.has(session));
  }

  allowHolding(mayHold: boolean): void {
    this.#mayHold = mayHold;
    while (!this.isHolding && this.#held.length > 0) this.#held.shift()?.();
  }

  /** Called by grpc-js, which waits for a call's credentials before it writes anything. */
  override createCall(
    ...args: Parameters<Channel["createCall"]>
  ): ReturnType<Channel["createCall"]> {
    const call = super.createCall(...args);
    if (!this.isHolding) return call;
    const wait = CallCredentials.createFromMetadataGenerator((_, send) => {
      this.#held.push((error) => {
        send(error ?? null, error ? undefined : new Metadata());
      });
      if (this.#held.length > HELD_MAX) this.#held.shift()?.();
      this.allowHolding(this.#mayHold);
    });
    call.setCredentials(wait);
    return call;
  }

  override close(): void {
    this.#mayHold = false;
    // A held call has already picked the dead connection, which another client may keep open.
    for (const end of this.#held.splice(0)) {
      end(Object.assign(new Error(CHANNEL_CLOSED), { code: status.UNAVAILABLE }));
    }
    this.#isClosed = true;
    super.close();
  }

  /** Makes grpc-js ask for a dial now, if it is waiting after a failed one. */
  retry(address: string): void {
    this.#subchannels.get(address)?.resetBackoff?.();
  }

  /** Sends an HTTP/2 ping, if there is a connection to the address. */
  ping(address: string, onPong: () => void): void {
    const subchannel = this.#subchannels.get(address);
    const session = subchannel?.transport?.session;
    if (!subchannel || !session) return;
    const pong = pings.get(session) ?? promisify(session.ping.bind(session))();
    pings.set(session, pong);
    const settled = pong.finally(() => {
      pings.delete(session);
      for (const each of openUsersOf(subchannel)) each.allowHolding(each.#mayHold);
    });
    settled.then(onPong, () => undefined);
  }

  #join(subchannel: Subchannel): Subchannel {
    // grpc-js revives a closed channel if its resolver was about to deliver an IP address.
    if (this.#isClosed) process.nextTick(this.close.bind(this));
    if (!users.has(subchannel) && !this.#takeOver(subchannel)) return subchannel;
    users.set(subchannel, [...new Set([...openUsersOf(subchannel), this])]);
    this.#subchannels.set(subchannel.getAddress(), subchannel);
    return subchannel;
  }

  /** Returns true if an object of grpc-js has the members. The first missing one is a warning. */
  #has(object: object = {}, ...members: string[]): boolean {
    const missing = members.find((member) => !(member in object));
    if (missing === undefined || hasWarned) return missing === undefined;
    hasWarned = true;
    const message =
      `this version of @grpc/grpc-js lacks the private member ${missing}, so the SDK may recover ` +
      "slowly from dead connections. Install @grpc/grpc-js 1.14, or upgrade Coatcheck";
    if (this.#context.logger) this.#context.logger.warn(message);
    else process.emitWarning(`Coatcheck: ${message}`);
    return false;
  }

  /** Returns false if grpc-js has changed too much. */
  #takeOver(subchannel: Subchannel): boolean {
    const { connector } = subchannel;
    this.#has(subchannel, "connector", "transport", "refcount", "resetBackoff");
    if (!connector || !this.#has(connector, "connect", "tcpConnect", "createSession")) return false;
    const original = connector.connect;
    let connectedAtMs = -Infinity;
    let release: (() => void) | undefined;
    // A subchannel becomes idle if its connection ends, or if no channel uses it any longer.
    subchannel.addConnectivityStateListener((_, __, state) => {
      if (state === connectivityState.IDLE) release?.();
    });
    connector.connect = async (...args) =>
      await new Promise((resolve, fail) => {
        const user = openUsersOf(subchannel).at(-1);
        // A backoff timer of grpc-js can outlive the last use of its subchannel.
        if (user === undefined || subchannel.refcount === 0) throw new Error("Socket closed");
        release = user.#context.schedule(subchannel.getAddress(), {
          wasDropped: realClock.monotonicMs() - connectedAtMs < DROPPED_WITHIN_MS,
          fail,
          attempt: (listener) => {
            const copy = Object.create(connector) as Connector;
            const destroy = ownSocket(copy, listener);
            inBackground(() => original.apply(copy, args)).then((transport) => {
              if (!listener.onConnected()) return;
              user.#has(transport, "session", "activeCalls");
              connectedAtMs = realClock.monotonicMs();
              release = destroyWhenUnused.bind(undefined, transport, destroy);
              resolve(transport);
            }, listener.onFailure);
            return destroy;
          },
          resolveAgain: () => {
            for (const each of openUsersOf(subchannel)) {
              each.#internal.resolvingLoadBalancer?.updateResolution?.();
            }
          },
        });
      });
    return true;
  }
}

function openUsersOf(subchannel: Subchannel): ScheduledChannel[] {
  return users.get(subchannel)?.filter((each) => !each.is(connectivityState.SHUTDOWN)) ?? [];
}

/** Node would wait for ever for a dead peer to close its side, or for a cancelled stream to be read. */
function destroyWhenUnused(transport: Transport, destroy: () => void): void {
  const check = realClock.setTimer(LINGER_MS, () => {
    transport.session?.off("close", stop);
    if (transport.activeCalls?.size === 0) destroy();
    else if (transport.activeCalls) destroyWhenUnused(transport, destroy);
  });
  const stop = check.cancel.bind(check);
  transport.session?.once("close", stop);
}

/** Makes the connector of one attempt use a socket that the returned function destroys. */
function ownSocket(connector: Connector, { onProgress }: AttemptListener): () => void {
  const createSession = connector.createSession.bind(connector);
  let socket: Socket | undefined;
  let isDestroyed = false;
  function destroy(): void {
    isDestroyed = true;
    socket?.destroy();
  }
  connector.tcpConnect = async (address) => {
    if (isDestroyed) throw new Error("Socket closed");
    await once((socket = connect(address)), "connect");
    onProgress();
    // A TLS handshake must not keep the process alive. The HTTP/2 session does so for its calls.
    return socket.unref();
  };
  connector.createSession = (secured, ...rest) => {
    socket?.ref();
    ({ socket } = secured);
    onProgress();
    return createSession(secured, ...rest);
  };
  return destroy;
}
