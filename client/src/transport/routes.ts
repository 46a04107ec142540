import { RevocationServiceClient, SessionServiceClient } from "@coatcheck/proto";
import type {
  ChannelCredentials,
  ChannelOptions,
  Client as GrpcClient,
  ClientOptions,
} from "@grpc/grpc-js";
import type { Tracer } from "@opentelemetry/api";

import type { Randomness } from "../base/random.js";
import { inBackground } from "../tracing/background.js";
import { AuthorityClocks } from "./authority-clocks.js";
import {
  directChannel,
  DEDICATED_CHANNEL,
  NO_KEEPALIVE,
  SHARED_CHANNEL,
  SINGLE_CHANNEL,
  START_IN_BACKGROUND,
  WIDE_WINDOW,
} from "./channel-options.js";
import { type ChannelSecurity, openSecurity, type SecurityOptions } from "./channel-security.js";
import { DialBudget, Ejector } from "./ejector.js";
import { PauseDetector } from "./pause-detector.js";
import { reportFullProxy } from "./proxy-failure.js";
import { RedialingChannel } from "./redialing-channel.js";
import { withDnsRefresh } from "./refreshing-channel.js";
import { type Ejection, RetryBudget } from "./retry.js";
import { Subset } from "./subset.js";
import { type CallContext, OpenCalls } from "./unary-call.js";

/** The address of the authority, and the clock and randomness of the transport. */
export interface RouteOptions extends SecurityOptions {
  /** Any gRPC name: `dns:///authority.internal:7443`, `ipv4:10.0.0.1:7443,10.0.0.2:7443`. */
  readonly target: string;
  /** The gRPC name that the stream goes to. */
  readonly watchTarget: string;
  /** The number of each target's addresses to use. By default, all are used. */
  readonly subsetSize?: number | undefined;
  readonly randomness: Randomness;
  readonly tracer?: Tracer | undefined;
  /** False if a test controls the client's time, which then shows no pause of the process. */
  readonly hasSystemClock: boolean;
}

/** The callbacks through which calls in flight learn that their channel was replaced. */
interface RouteListener {
  /** The Sync channel had stopped responding. */
  readonly onSyncsLost: () => void;
  /** The Sync channel uses other addresses. */
  readonly onSyncsMoved: () => void;
  /** The watch stream's channel has new connections. */
  readonly onWatchMoved: () => void;
}

/** The channel of each kind of call (P-31). */
export interface Routes {
  readonly calls: CallContext<SessionServiceClient>;
  readonly revocations: CallContext<SessionServiceClient>;
  readonly syncs: CallContext<RevocationServiceClient>;
  readonly watch: CallContext<SessionServiceClient> & {
    readonly client: () => RevocationServiceClient;
    /** Replaces the connection, and moves its streams. */
    readonly redial: () => void;
  };
  /** Replaces all channels after a pause of this process. */
  readonly pauses: PauseDetector;
  /** A successful Sync proves that some instance can use the store. */
  readonly recordSyncSuccess: () => void;
  /** Closes all channels and cancels the calls in flight. */
  readonly close: () => void;
}

type ClientClass<Client> = new (
  target: string,
  credentials: ChannelCredentials,
  options: ClientOptions,
) => Client;

interface Route<Client> extends Pick<
  ConstructorParameters<typeof RedialingChannel>[0],
  "onResponse" | "onReplaced"
> {
  readonly target?: string;
  /** True if the first connections may be shared with other clients in this process. */
  readonly isShared?: boolean;
  /** Channel options in addition to the common ones. */
  readonly extra?: ClientOptions;
  readonly onMoved?: () => void;
  readonly Class: ClientClass<Client>;
}

/** Builds the channels. Each connects when its first call is made. */
export function openRoutes(options: RouteOptions, listener: RouteListener): Routes {
  const { target, watchTarget, tracer, logger } = options;
  const factory = new RouteFactory(options);
  const Class = SessionServiceClient;
  const calls = factory.open({ Class, isShared: true, extra: WIDE_WINDOW });
  const watch = factory.open({
    Class,
    target: watchTarget,
    onReplaced: listener.onWatchMoved,
    onMoved: listener.onWatchMoved,
  });
  // Under load, the authority limits the concurrent calls on a connection that carries validations.
  // Revocations avoid that connection, and need no fourth one to the same instance (P-119).
  const revocations = watchTarget === target ? watch : factory.open({ Class });
  const syncs = factory.open({
    Class: RevocationServiceClient,
    extra: NO_KEEPALIVE,
    onMoved: listener.onSyncsMoved,
    // Syncs are sent about once per second, so they are the first to notice that a peer is back.
    onResponse: (peer, sentAtMs) => {
      calls.channel.recordResponseElsewhere(peer, sentAtMs);
      revocations.channel.recordResponseElsewhere(peer, sentAtMs);
    },
    onReplaced: (sinceMs) => {
      listener.onSyncsLost();
      calls.channel.redialIfSilentSince(sinceMs);
      if (revocations !== watch) {
        revocations.channel.redialIfSilentSince(sinceMs);
        return;
      }
      // A stream to the same target is probably dead too, and reopening it costs only one call.
      redialWatch();
    },
  });
  function redialWatch(): void {
    watch.channel.replace();
    listener.onWatchMoved();
  }
  const pauses = new PauseDetector(options.hasSystemClock, (pausedMs) => {
    logger?.info("this process was paused, or its clock jumped; the client is reconnecting", {
      pausedMs: Math.round(pausedMs),
    });
    for (const route of [calls, revocations, syncs]) if (route !== watch) route.channel.replace();
    listener.onSyncsLost();
    redialWatch();
  });
  factory.watchFiles();
  return {
    calls: { ...calls, tracer, logger },
    revocations: { ...revocations, tracer, logger },
    syncs: { ...syncs, logger },
    watch: {
      ...watch,
      redial: redialWatch,
      client: () => {
        const borrowed = { channelOverride: watch.channel.client.getChannel() };
        return factory.client(RevocationServiceClient, watchTarget, borrowed);
      },
    },
    pauses,
    recordSyncSuccess: () => {
      factory.dials.refill(1);
    },
    close: () => {
      pauses.close();
      factory.close();
    },
  };
}

/** Opens channels that share the credentials, the retry budget and the dial budget. */
class RouteFactory {
  readonly dials: DialBudget;
  readonly #options: RouteOptions;
  readonly #security: ChannelSecurity;
  readonly #clocks: AuthorityClocks;
  readonly #budget = new RetryBudget();
  readonly #openCalls = new OpenCalls();
  readonly #onProxyFull = new Set<() => void>();
  readonly #ejectors: Pick<Ejection, "suspect">[] = [];
  readonly #subsets = new Map<string, Subset>();
  readonly #closables: { close(): void }[] = [];

  constructor(options: RouteOptions) {
    this.#options = options;
    this.#security = openSecurity(options);
    this.#clocks = new AuthorityClocks(options.clock);
    this.dials = new DialBudget(options.clock);
    const { subsetSize: size, randomness, clock } = options;
    if (size === undefined) return;
    const seed = randomness.requestId();
    for (const target of [options.target, options.watchTarget]) {
      this.#subsets.set(target, new Subset({ size, seed, clock }));
    }
  }

  client<Client>(Class: ClientClass<Client>, target: string, options: ClientOptions): Client {
    const { credentials } = this.#security;
    const interceptors = [
      ...this.#security.interceptors,
      reportFullProxy(this.#onProxyFull),
      START_IN_BACKGROUND,
    ];
    return inBackground(() => new Class(target, credentials, { ...options, interceptors }));
  }

  /** Starts reloading the files of the credentials. */
  watchFiles(): void {
    for (const files of this.#security.files) files.watch(this.#options);
  }

  open<Client extends GrpcClient>(route: Route<Client>): CallContext<Client> {
    const { clock, randomness } = this.#options;
    const { Class, target = this.#options.target, isShared, extra, onMoved, ...callbacks } = route;
    const dial = (address: string, options: ClientOptions): Client =>
      this.client(Class, address, { ...options, ...extra });
    const subset = this.#subsets.get(target);
    const policy = subset?.channelOptions({ onDropped: onMoved });
    const single = { ...SINGLE_CHANNEL, ...subset?.channelOptions({ isSingle: true }) };
    const dialAll = (options: ChannelOptions): Client =>
      dial(target, withDnsRefresh(target, { ...options, ...policy }, this.#options));
    let next = isShared === true ? SHARED_CHANNEL : DEDICATED_CHANNEL;
    const channel = new RedialingChannel({
      ...callbacks,
      clock,
      hasSparePeers: subset !== undefined,
      open: () => {
        const client = dialAll(next);
        // A replacement needs its own connections, because the shared ones may be dead.
        next = DEDICATED_CHANNEL;
        return client;
      },
    });
    const direct = directChannel(channel.client.getChannel().getTarget());
    const ejector = new Ejector<Client>({
      ...{ channel, clock, randomness, dials: this.dials },
      onMoved: () => {
        onMoved?.();
        // Streams stay on one instance, so the other channels may not have met the failing one yet.
        for (const other of this.#ejectors) {
          if (other !== ejector) other.suspect()?.catch(() => undefined);
        }
      },
      isSubset: subset !== undefined,
      openAll: () => dialAll(DEDICATED_CHANNEL),
      openOne: (address) =>
        address === undefined ? dial(target, single) : dial(`dns:///${address}`, direct),
    });
    this.#ejectors.push(ejector);
    this.#closables.push(ejector, channel);
    const retries = { clock, randomness, budget: this.#budget, ejector };
    const { serviceKey } = this.#security;
    const shared = { open: this.#openCalls, onProxyFull: this.#onProxyFull, clocks: this.#clocks };
    return { ...shared, channel, retries, serviceKey };
  }

  close(): void {
    for (const each of [...this.#closables, ...this.#security.files]) each.close();
    this.#openCalls.cancelAll();
  }
}
