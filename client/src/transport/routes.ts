import { RevocationServiceClient, SessionServiceClient } from "@coatcheck/proto";
import type {
  ChannelCredentials,
  ChannelInterface,
  ChannelOptions,
  Client as GrpcClient,
  ClientOptions,
} from "@grpc/grpc-js";
import type { Tracer } from "@opentelemetry/api";

import { realClock } from "../base/clock.ts";
import type { Randomness } from "../base/random.ts";
import { backgroundClock, inBackground } from "../tracing/background.ts";
import { AuthorityClocks } from "./authority-clocks.ts";
import {
  dedicatedChannel,
  directChannel,
  isDnsName,
  NO_KEEPALIVE,
  SHARED_CHANNEL,
  SINGLE_CHANNEL,
  START_IN_BACKGROUND,
  WIDE_WINDOW,
} from "./channel-options.ts";
import { type ChannelSecurity, openSecurity, type SecurityOptions } from "./channel-security.ts";
import { ConnectionOwner, type OnReplaced, type Role } from "./owner/connection-owner.ts";
import { PauseDetector } from "./pause-detector.ts";
import { reportFullProxy } from "./proxy-failure.ts";
import { RedialingChannel } from "./redialing-channel.ts";
import { RetryBudget } from "./retry.ts";
import { ScheduledChannel } from "./scheduled-channel.ts";
import { probeInstances } from "./store-probe.ts";
import { Subset } from "./subset.ts";
import { type CallContext, OpenCalls } from "./unary-call.ts";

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

/** Builds the channels. Each connects when its first call is made. */
export function openRoutes(options: RouteOptions, onReplaced: OnReplaced): Routes {
  const { target, watchTarget, tracer, logger } = options;
  const factory = new RouteFactory(options, onReplaced);
  const { owner } = factory;
  const calls = factory.open("calls", SessionServiceClient, WIDE_WINDOW);
  const watch = factory.open("watch", SessionServiceClient);
  // Under load, the authority limits the concurrent calls on a connection that carries validations.
  // Revocations avoid that connection, and need no fourth one to the same instance (P-119).
  const revocations =
    watchTarget === target ? watch : factory.open("revocations", SessionServiceClient);
  const syncs = factory.open("syncs", RevocationServiceClient, NO_KEEPALIVE);
  const pauses = new PauseDetector(options.hasSystemClock, (pausedMs) => {
    logger?.info("this process was paused, or its clock jumped; the client is reconnecting", {
      pausedMs: Math.round(pausedMs),
    });
    owner.recordPause();
  });
  for (const files of factory.security.files) files.watch(options);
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
    recordSyncSuccess: owner.searches.refill.bind(owner.searches, 1),
    close: () => {
      const channels = [calls, watch, revocations, syncs].map(({ channel }) => channel);
      for (const each of new Set([pauses, ...channels, ...factory.security.files])) each.close();
      calls.open.cancelAll();
    },
  };
}

/** Opens channels that share the credentials, the retry budget and the owner. */
class RouteFactory {
  readonly owner: ConnectionOwner;
  readonly security: ChannelSecurity;
  readonly #options: RouteOptions;
  readonly #onReplaced: OnReplaced;
  readonly #shared: { open: OpenCalls; onProxyFull: Set<() => void>; clocks: AuthorityClocks };
  readonly #budget = new RetryBudget();
  readonly #subsets = new Map<string, Subset>();

  constructor(options: RouteOptions, onReplaced: OnReplaced) {
    const { subsetSize: size, randomness, clock } = options;
    const clocks = new AuthorityClocks(clock);
    this.#options = options;
    this.security = openSecurity(options);
    this.#shared = { open: new OpenCalls(), onProxyFull: new Set(), clocks };
    this.#onReplaced = onReplaced;
    this.owner = new ConnectionOwner({
      ...{ clock, dialClock: backgroundClock(realClock), randomness, onReplaced },
      hasSparePeers: size !== undefined,
      hasMetSeveralInstances: () => clocks.hasSeveralInstances,
    });
    if (size === undefined) return;
    const seed = randomness.requestId();
    for (const target of [options.target, options.watchTarget]) {
      this.#subsets.set(target, new Subset({ size, seed, clock }));
    }
  }

  client<Client>(Class: ClientClass<Client>, channelOverride: ChannelInterface): Client {
    const { credentials } = this.security;
    const interceptors = [
      ...this.security.interceptors,
      reportFullProxy(this.#shared.onProxyFull),
      START_IN_BACKGROUND,
    ];
    return new Class(channelOverride.getTarget(), credentials, { channelOverride, interceptors });
  }

  open<Client extends GrpcClient>(
    role: Role,
    Class: ClientClass<Client>,
    extra?: ChannelOptions,
  ): CallContext<Client> {
    const { clock, randomness, logger } = this.#options;
    const target = this.#options[role === "watch" ? "watchTarget" : "target"];
    const { owner } = this;
    const { credentials, serviceKey } = this.security;
    const context = { schedule: owner.dial.bind(owner, role), logger };
    function open(name: string, options: ChannelOptions): ScheduledChannel {
      return inBackground(
        () => new ScheduledChannel(context, name, credentials, { ...options, ...extra }),
      );
    }
    const clientOf = (channel: ScheduledChannel): Client => this.client(Class, channel);
    const subset = this.#subsets.get(target);
    const policy = subset?.channelOptions({
      onDropped: this.#onReplaced.bind(undefined, role, "moved"),
    });
    function openAll(options = dedicatedChannel(target)): ScheduledChannel {
      const opened = open(target, { ...options, ...policy });
      if (isDnsName(target)) opened.reopen = () => openAll(options);
      return opened;
    }
    function openOne(address: string | undefined): ScheduledChannel {
      if (address !== undefined) return open(`dns:///${address}`, directChannel(first.getTarget()));
      return open(target, { ...SINGLE_CHANNEL, ...subset?.channelOptions({ isSingle: true }) });
    }
    // A replacement needs its own connections, because the shared ones may be dead.
    const first = openAll(role === "calls" ? SHARED_CHANNEL : undefined);
    const channel = new RedialingChannel(first, {
      ...{ owner, role, target, clientOf },
      open: (single) => (single ? openOne(single.address) : openAll()),
      check: async (checked) => await probeInstances(clientOf(checked), clock),
    });
    const ejector = {
      suspect: () => inBackground(() => owner.suspect(role)),
      recentOutcome: owner.recentOutcome.bind(owner, role),
    };
    const retries = { clock, randomness, budget: this.#budget, ejector };
    return { ...this.#shared, channel, retries, serviceKey };
  }
}
