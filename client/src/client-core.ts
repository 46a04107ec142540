import { ARRIVALS, type Arrivals } from "./base/arrival.ts";
import { instantOf } from "./base/instant.ts";
import type { LogChanges } from "./cache/log-follower.ts";
import { ValidationCache } from "./cache/validation-cache.ts";
import { AttributeListener, type FollowOptions } from "./follow/attribute-listener.ts";
import { ExpiryTracker, type EndedSession } from "./follow/expiry-tracker.ts";
import { Followers } from "./follow/followers.ts";
import type { FollowerState } from "./follow/session-check.ts";
import { MigrationRegistration } from "./mutations/moves.ts";
import { Mutations } from "./mutations/mutations.ts";
import type { ObservedDelay } from "./mutations/revocations.ts";
import { TenantCalls } from "./mutations/tenant-calls.ts";
import {
  INITIAL_STALENESS_MS,
  SDK_VERSION,
  type ResolvedOptions,
  STALENESS_MIN_MS,
} from "./options/client-options.ts";
import type { CacheSynchronizer } from "./sync/cache-synchronizer.ts";
import { readStatus, type ClientStatus } from "./telemetry/client-status.ts";
import { guardListener, Listeners } from "./telemetry/listeners.ts";
import { registerMetrics } from "./telemetry/register-metrics.ts";
import { RevocationListeners } from "./telemetry/revocation-listeners.ts";
import { GuardedSynchronizer } from "./test-time/fake-timers.ts";
import type { Network } from "./test-time/network.ts";
import type { Transport } from "./transport/transport.ts";
import { Delegator } from "./validation/delegator.ts";
import { HeaderPrefetch } from "./validation/header-prefetch.ts";
import { IssuedTokens } from "./validation/issued-tokens.ts";
import { TenantRefusals } from "./validation/tenant-refusals.ts";
import { TouchReporter } from "./validation/touch-reporter.ts";
import { RECHECK, type ValidateOptions } from "./validation/validate-options.ts";
import {
  type AdapterCounter,
  createValidationCounters,
  TARGET,
} from "./validation/validation-counters.ts";
import { Validator } from "./validation/validator.ts";
import { WatchLag } from "./watch/watch-lag.ts";
import { Watchers } from "./watch/watchers.ts";

/**
 * The state that all of a client's tenants share: connections, watch stream, Sync loop and cache.
 */
export class ClientCore {
  readonly synchronizer: CacheSynchronizer;
  readonly validator: Validator;
  readonly delegator: Delegator;
  readonly followers: Followers;
  readonly watchers: Watchers;
  readonly revocationListeners: RevocationListeners;
  readonly migration: MigrationRegistration;
  readonly observedDelay: ObservedDelay = { effectiveWithinMs: 0 };
  readonly #options: ResolvedOptions;
  readonly #transport: Transport;
  readonly #cache: ValidationCache;
  readonly #issued: IssuedTokens;
  readonly #touches: TouchReporter;
  readonly #refusals: TenantRefusals;
  readonly #expiryTracker: ExpiryTracker;
  readonly #endListeners: Listeners<EndedSession>;
  readonly #unregister: (() => void) | undefined;
  readonly #counters = createValidationCounters();
  readonly #warned = new Set<string>();
  #closing: Promise<void> | undefined;
  /** Most clients use one tenant, and need not copy their options for each call. */
  #latestCalls: TenantCalls | undefined;

  constructor(options: ResolvedOptions, network: Network) {
    const { clock, randomness, logger, deadlineMs, clientName, instanceId } = options;
    this.#options = options;
    this.revocationListeners = new RevocationListeners(clock, logger);
    this.#endListeners = new Listeners("onEnded", logger);
    const { transport, clock: networkClock, syncClock } = network;
    this.#transport = transport;
    this.#cache = new ValidationCache(options.cache);
    this.#issued = new IssuedTokens(options, this.#cache);
    this.synchronizer = new GuardedSynchronizer({
      transport: this.#transport,
      cache: this.#cache,
      clock: syncClock,
      randomness,
      logger,
      target: printableTarget(options),
      identity: { ...options, sdkVersion: SDK_VERSION },
      maxStalenessMs: options.maxStalenessMs,
      initialStalenessMs: INITIAL_STALENESS_MS,
      minStalenessMs: STALENESS_MIN_MS,
      deadlineMs,
      onChanges: this.#onChanges,
      onSynced: this.#onSynced,
    });
    const context = { transport: this.#transport, cache: this.#cache, counters: this.#counters };
    const reporting = { ...context, clock, flushIntervalMs: options.touchFlushMs, deadlineMs };
    this.#touches = new TouchReporter({
      ...reporting,
      randomness,
      pendingTouchesMax: options.touchesMax,
    });
    this.#refusals = new TenantRefusals(reporting);
    this.#expiryTracker = this.#createExpiryTracker();
    const identity = { clientName, instanceId, sdkVersion: SDK_VERSION };
    this.watchers = new Watchers(
      { transport, clock: networkClock, randomness, identity },
      this.#cache,
      new WatchLag(clock, logger),
    );
    const prefetch = new HeaderPrefetch(clock, this.#issued);
    this.validator = new Validator({
      ...context,
      options,
      prefetch,
      synchronizer: this.synchronizer,
      touchReporter: this.#touches,
      refusalReporters: this.#refusals,
      onResponse: (request, reply) => {
        this.#expiryTracker.onResponse(request, reply);
        this.watchers.onResponse(reply);
      },
      onSignedEntry: (entry, reply) => {
        this.#expiryTracker.onEntry(entry);
        this.watchers.onResponse(reply);
      },
    });
    this.delegator = new Delegator({
      ...context,
      options,
      prefetch,
      issued: this.#issued,
      validator: this.validator,
    });
    this.followers = this.#createFollowers();
    this.migration = new MigrationRegistration(transport, networkClock, options);
    this.#unregister =
      options.meterProvider && registerMetrics(options.meterProvider, () => this.status());
  }

  get isClosed(): boolean {
    return this.#closing !== undefined;
  }

  /** Creates the helper for one tenant's calls. It holds no resources and needs no closing. */
  callsOf(tenantId: string): TenantCalls {
    if (this.#latestCalls?.options.tenantId === tenantId) return this.#latestCalls;
    this.#latestCalls = new TenantCalls({
      options: { ...this.#options, tenantId },
      transport: this.#transport,
      cache: this.#cache,
      synchronizer: this.synchronizer,
      validator: this.validator,
      onChanges: this.#onChanges,
      warned: this.#warned,
    });
    return this.#latestCalls;
  }

  /**
   * Adds an `onEnded` listener and returns its remover. Sessions are tracked only while there is a
   * listener.
   */
  onEnded(listener: (ended: EndedSession) => unknown): () => void {
    if (!this.isClosed) this.#expiryTracker.start();
    const remove = this.#endListeners.add(listener);
    return () => {
      remove();
      if (this.#endListeners.count === 0) this.#expiryTracker.stop();
    };
  }

  /** Wraps an `onAttributes` callback, so that its errors are logged. */
  attributeListener(callback: NonNullable<FollowOptions["onAttributes"]>): AttributeListener {
    return new AttributeListener(guardListener("onAttributes", callback, this.#options.logger));
  }

  readonly getArrivals = (): Arrivals => this.synchronizer.knownPosition;

  count(counter: AdapterCounter): void {
    this.#counters[counter] += 1;
  }

  status(): ClientStatus {
    const status = readStatus(
      {
        cache: this.#cache,
        synchronizer: this.synchronizer,
        counters: this.#counters,
        inFlight: this.validator.inFlightCount,
        followers: this.followers.count,
        watchLagMs: this.watchers.lag.readMs(),
        awaitedEnds: this.#expiryTracker.counts,
      },
      instantOf(this.#options.clock),
    );
    return Object.defineProperties(status, {
      [TARGET]: { value: printableTarget(this.#options) },
      [ARRIVALS]: { value: this.getArrivals },
    });
  }

  async close(): Promise<void> {
    this.#closing ??= this.#close();
    await this.#closing;
  }

  async #close(): Promise<void> {
    this.synchronizer.close();
    this.watchers.close();
    this.followers.close();
    this.migration.close();
    this.#expiryTracker.stop();
    this.#endListeners.clear();
    this.revocationListeners.clear();
    this.#unregister?.();
    await Promise.all([this.#touches.close(), this.#refusals.close()]);
    this.#transport.close();
    this.#cache.clear();
    this.#issued.clear();
  }

  #createFollowers(): Followers {
    const options = this.#options;
    const { validator } = this;
    const scope = { tenantIds: options.tenantIds };
    return new Followers({
      clock: options.clock,
      randomness: options.randomness,
      followersMax: options.followersMax,
      inFlightMax: options.inFlightMax,
      unprovenMaxMs: options.followUnprovenMaxMs,
      queries: {
        fromCache: (follower) =>
          validator.validateCached(follower.token, recheckOptionsOf(follower), scope),
        fromAuthority: async (follower) =>
          await validator.validate(follower.token, recheckOptionsOf(follower), scope),
        validateFollowed: async (followed, minRevision) =>
          await validator.validateFollowed(followed, minRevision),
        read: async ({ tenantId, sessionId }) =>
          await new Mutations(this.callsOf(tenantId)).get(sessionId, {}),
      },
      findCached: (sessionId) => this.#cache.findById(sessionId)?.snapshot,
      partitions: () => this.#cache.partitions,
      boundMs: () => this.synchronizer.boundMs,
      isCovered: (tenantId) => this.synchronizer.coverage.includes(tenantId),
    });
  }

  #createExpiryTracker(): ExpiryTracker {
    const { clock, awaitedEndsMax, deadlineMs } = this.#options;
    return new ExpiryTracker({
      clock,
      cache: this.#cache,
      sessionsMax: awaitedEndsMax,
      peek: async ({ session: { tenantId, sessionId }, tokenFamily }) => {
        const followed = { sessionId, tokenFamily };
        const call = { tenantId, token: "", followed, touch: false, minRevision: undefined };
        return await this.#transport.validate(call, { deadlineMs });
      },
      notify: (ended) => {
        this.#endListeners.notify(ended);
      },
    });
  }

  readonly #onSynced = (): void => {
    this.followers.onSynced();
    this.#issued.sweep();
  };

  readonly #onChanges = (changes: LogChanges): void => {
    this.followers.onChanges(changes);
    this.#expiryTracker.onChanges(changes);
    this.revocationListeners.onChanges(changes, () => this.#cache.position());
  };
}

/** Hides a target that does not look like an address, and could be a misplaced token or service key. */
function printableTarget({ target }: ResolvedOptions): string {
  return /^(?=.{1,42}$|.*:)[\w.:/[\],-]+$/.test(target) ? target : "its target";
}

/** Returns the options for revalidating a followed token, which must not count as activity. */
function recheckOptionsOf({ tenantId, minRevision }: FollowerState): ValidateOptions {
  return { tenantId, acceptDelegation: true, ...RECHECK, ...(minRevision && { minRevision }) };
}
