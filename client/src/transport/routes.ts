import { RevocationServiceClient, SessionServiceClient } from "@coatcheck/proto";
import type {
  ChannelCredentials,
  ChannelInterface,
  ChannelOptions,
  Client as GrpcClient,
  ClientOptions,
} from "@grpc/grpc-js";
import type { Tracer } from "@opentelemetry/api";

import { realClock } from "../base/clock.js";
import type { Randomness } from "../base/random.js";
import { backgroundClock, inBackground } from "../tracing/background.js";
import { AuthorityClocks } from "./authority-clocks.js";
import {
  dedicatedChannel,
  directChannel,
  isDnsName,
  NO_KEEPALIVE,
  SHARED_CHANNEL,
  SINGLE_CHANNEL,
  START_IN_BACKGROUND,
  WIDE_WINDOW,
} from "./channel-options.js";
import { type ChannelSecurity, openSecurity, type SecurityOptions } from "./channel-security.js";
import { Ejector } from "./ejector.js";
import { ConnectionOwner, type Role } from "./owner/connection-owner.js";
import { PauseDetector } from "./pause-detector.js";
import { reportFullProxy } from "./proxy-failure.js";
import { RedialingChannel } from "./redialing-channel.js";
import { type Ejection, RetryBudget } from "./retry.js";
import { ScheduledChannel } from "./scheduled-channel.js";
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

interface Route<Client> {
  readonly role: Role;
  readonly target?: string;
  /** Channel options in addition to the common ones. */
  readonly extra?: ChannelOptions;
  readonly onMoved?: () => void;
  readonly Class: ClientClass<Client>;
}

/** Builds the channels. Each connects when its first call is made. */
export function openRoutes(options: RouteOptions, listener: RouteListener): Routes {
  const { target, watchTarget, tracer, logger } = options;
  const factory = new RouteFactory(options, (role) => {
    if (role === "syncs") listener.onSyncsLost();
    if (role === "watch") listener.onWatchMoved();
  });
  const { owner } = factory;
  const Class = SessionServiceClient;
  const calls = factory.open({ role: "calls", Class, extra: WIDE_WINDOW });
  const onMoved = listener.onWatchMoved;
  const watch = factory.open({ role: "watch", Class, target: watchTarget, onMoved });
  // Under load, the authority limits the concurrent calls on a connection that carries validations.
  // Revocations avoid that connection, and need no fourth one to the same instance (P-119).
  const revocations = watchTarget === target ? watch : factory.open({ role: "revocations", Class });
  const syncs = factory.open({
    role: "syncs",
    Class: RevocationServiceClient,
    extra: NO_KEEPALIVE,
    onMoved: listener.onSyncsMoved,
  });
  const pauses = new PauseDetector(options.hasSystemClock, (pausedMs) => {
    logger?.info("this process was paused, or its clock jumped; the client is reconnecting", {
      pausedMs: Math.round(pausedMs),
    });
    owner.recordPause();
  });
  factory.watchFiles();
  return {
    calls: { ...calls, tracer, logger },
    revocations: { ...revocations, tracer, logger },
    syncs: { ...syncs, logger },
    watch: {
      ...watch,
      redial: owner.recordLoss.bind(owner, "watch"),
      client: () => {
        watch.channel.connect();
        return factory.client(RevocationServiceClient, watch.channel.client.getChannel());
      },
    },
    pauses,
    recordSyncSuccess: () => {
      owner.searches.refill(1);
    },
    close: () => {
      pauses.close();
      factory.close();
    },
  };
}

/** Opens channels that share the credentials, the retry budget and the owner. */
class RouteFactory {
  readonly owner: ConnectionOwner;
  readonly #options: RouteOptions;
  readonly #security: ChannelSecurity;
  readonly #clocks: AuthorityClocks;
  readonly #budget = new RetryBudget();
  readonly #openCalls = new OpenCalls();
  readonly #onProxyFull = new Set<() => void>();
  readonly #ejectors: Pick<Ejection, "suspect">[] = [];
  readonly #subsets = new Map<string, Subset>();
  readonly #closables: { close(): void }[] = [];

  constructor(options: RouteOptions, onLost: (role: Role) => void) {
    this.#options = options;
    this.#security = openSecurity(options);
    this.#clocks = new AuthorityClocks(options.clock);
    const { subsetSize: size, randomness, clock } = options;
    this.owner = new ConnectionOwner({
      ...{ clock, dialClock: backgroundClock(realClock), randomness, onLost },
      hasSparePeers: size !== undefined,
      hasMetSeveralInstances: () => this.#clocks.hasSeveralInstances,
    });
    if (size === undefined) return;
    const seed = randomness.requestId();
    for (const target of [options.target, options.watchTarget]) {
      this.#subsets.set(target, new Subset({ size, seed, clock }));
    }
  }

  client<Client>(Class: ClientClass<Client>, channelOverride: ChannelInterface): Client {
    const { credentials } = this.#security;
    const interceptors = [
      ...this.#security.interceptors,
      reportFullProxy(this.#onProxyFull),
      START_IN_BACKGROUND,
    ];
    return new Class(channelOverride.getTarget(), credentials, { channelOverride, interceptors });
  }

  /** Starts reloading the files of the credentials. */
  watchFiles(): void {
    for (const files of this.#security.files) files.watch(this.#options);
  }

  open<Client extends GrpcClient>(route: Route<Client>): CallContext<Client> {
    const { clock, randomness } = this.#options;
    const { Class, role, target = this.#options.target, extra, onMoved } = route;
    const { owner } = this;
    const { credentials, serviceKey } = this.#security;
    const dial = owner.dial.bind(owner, role);
    function open(name: string, options: ChannelOptions): ScheduledChannel {
      return inBackground(
        () => new ScheduledChannel(dial, name, credentials, { ...options, ...extra }),
      );
    }
    const clientOf = (channel: ScheduledChannel): Client => this.client(Class, channel);
    const subset = this.#subsets.get(target);
    const policy = subset?.channelOptions({ onDropped: onMoved });
    const single = { ...SINGLE_CHANNEL, ...subset?.channelOptions({ isSingle: true }) };
    function openAll(options = dedicatedChannel(target)): ScheduledChannel {
      const opened = open(target, { ...options, ...policy });
      if (isDnsName(target)) opened.reopen = () => openAll(options);
      return opened;
    }
    // A replacement needs its own connections, because the shared ones may be dead.
    const first = openAll(role === "calls" ? SHARED_CHANNEL : undefined);
    const channel = new RedialingChannel(first, { owner, role, target, clientOf, open: openAll });
    const direct = directChannel(first.getTarget());
    const ejector = new Ejector({
      ...{ channel, clientOf, clock, randomness, openAll, dials: owner.searches },
      reserved: role === "calls" ? 1 : 0,
      onMoved: () => {
        onMoved?.();
        // Streams stay on one instance, so the other channels may not have met the failing one yet.
        for (const other of this.#ejectors) {
          if (other !== ejector) other.suspect()?.catch(() => undefined);
        }
      },
      isSubset: subset !== undefined,
      openOne: (address) =>
        address === undefined ? open(target, single) : open(`dns:///${address}`, direct),
    });
    this.#ejectors.push(ejector);
    this.#closables.push(ejector, channel);
    const retries = { clock, randomness, budget: this.#budget, ejector };
    const shared = { open: this.#openCalls, onProxyFull: this.#onProxyFull, clocks: this.#clocks };
    return { ...shared, channel, retries, serviceKey };
  }

  close(): void {
    for (const each of [...this.#closables, ...this.#security.files]) each.close();
    this.#openCalls.cancelAll();
  }
}
