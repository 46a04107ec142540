import { instantOf } from "#client/base/instant.ts";
import { compareRevisions, type Revision } from "#client/base/revision.ts";
import { type Lease, leaseHolds } from "#client/cache/partition-state.ts";
import { ValidationCache } from "#client/cache/validation-cache.ts";
import { CacheSynchronizer } from "#client/sync/cache-synchronizer.ts";
import { sendSync } from "#client/transport/revocation-calls.ts";
import { SyncStreams } from "#client/transport/sync-stream.ts";
import type { Transport, WatchListener } from "#client/transport/transport.ts";
import { POLL_MAX_MS } from "#server/authority/fixed-limits.ts";
import { IncidentTracker } from "#server/revocations/log/incident-tracker.ts";
import { RevocationHub } from "#server/revocations/log/revocation-hub.ts";
import { resolveWatchOptions } from "#server/revocations/log/watch-options.ts";
import { eventCodec } from "#server/rpc/wire/event-codec.ts";

import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { SyncService } from "../../protocol/sync-service.ts";
import { UNLIMITED_CACHE } from "../components/create-components.ts";
import { L_MS } from "../configurations.ts";
import { Network } from "./network.ts";
import { SlowLog } from "./store.ts";

const PARTITIONS = 2;

/** The client starts so that its second and third Syncs arrive while a poll is in flight. */
const START_MS = POLL_MAX_MS + 20;

/** Another client's Sync waits for the poll before that one. */
const OTHER_CLIENT_MS = 50;

/** The moments of a Sync: just before it is sent, just after that, and as its result leaves. */
export type Moment = "before" | "after" | "result";

/** Something that happens at a moment of a Sync. Syncs are numbered from 1. */
export interface Step {
  readonly name: string;
  readonly sync: number;
  readonly moment: Moment;
  readonly apply: (run: Run) => void;
}

/** What is true at the authority. A lease must reflect the truth at its start. */
interface Truth {
  readonly heads: readonly Revision[];
  readonly frozen: ReadonlySet<number>;
  readonly boundMs: number;
  readonly deploymentId: string;
  readonly tenant: string;
}

/** One run of the SDK's real Sync loop, stream and cache against the authority's real handlers. */
export class Run {
  readonly clock = new ManualClock();
  readonly log = new SlowLog(this.clock);
  readonly cache = new ValidationCache({ ...UNLIMITED_CACHE, maxStalenessMs: L_MS });
  readonly service: SyncService;
  readonly network: Network;
  watchListener: WatchListener | undefined;
  tenant = "acme";
  /** The number of Syncs that the steps so far may cause to fail. */
  failuresAllowed = 0;
  /** True if the steps so far justify the loss of every lease. */
  mayLapse = false;
  /** The number of drains that have not finished. */
  drains = 0;
  readonly #steps: readonly Step[];
  readonly #hub: RevocationHub;
  readonly #client: CacheSynchronizer;
  /** The truth at the time at which each Sync was sent. */
  readonly #truths = new Map<number, Truth>();
  #syncs = 0;
  #finishedSyncs = 0;
  #violation: string | undefined;

  constructor(steps: readonly Step[]) {
    const { clock } = this;
    this.#steps = steps;
    const incidents = new IncidentTracker(clock, L_MS);
    const options = resolveWatchOptions({
      maxStalenessMs: L_MS,
      ringCapacity: 1,
      pullIntervalMs: POLL_MAX_MS,
    });
    const log = incidents.observe(this.log);
    this.#hub = new RevocationHub({ log, clock, codec: eventCodec, options });
    Object.assign(this.#hub.tails, { length: PARTITIONS });
    this.service = new SyncService({ hub: this.#hub, clock, incidents, maxStalenessMs: L_MS });
    this.network = new Network(clock, this.service);
    this.#client = new CacheSynchronizer({
      transport: this.#transport(),
      cache: this.cache,
      clock,
      randomness: { fraction: () => 0.5, requestId: () => "", secret: () => Buffer.alloc(0) },
      logger: undefined,
      target: "model",
      identity: { tenantIds: [], clientName: "model", instanceId: "1", sdkVersion: "0" },
      maxStalenessMs: L_MS,
      initialStalenessMs: L_MS,
      minStalenessMs: 100,
      onChanges: () => undefined,
      onSynced: () => {
        this.#finishedSyncs += 1;
        this.#violation ??= this.#unsoundLease();
      },
    });
  }

  /** Runs until this many Syncs have ended. Returns the invariant that was violated, if any. */
  async violationWithin(syncs: number): Promise<string | undefined> {
    const endMs = this.clock.monotonicMs() + syncs * L_MS;
    this.#hub.start();
    this.#scheduleOtherClient(OTHER_CLIENT_MS);
    await this.clock.advanceAsync(START_MS);
    this.#client.start();
    while (this.#finishedSyncs < syncs && this.#violation === undefined) {
      if (this.clock.monotonicMs() > endMs) return "P-40: the client has stopped sending Syncs";
      await this.clock.advanceAsync(100);
    }
    return this.#violation ?? this.#incompleteRecovery();
  }

  #scheduleOtherClient(delayMs: number): void {
    this.clock.setTimer(delayMs, () => {
      this.#hub.pollHeads(POLL_MAX_MS);
      this.#scheduleOtherClient(L_MS / 3);
    });
  }

  #transport(): Transport {
    const { context } = this.network;
    const streams = new SyncStreams(context);
    const { signal } = new AbortController();
    const transport: Pick<Transport, "sync" | "watch"> = {
      sync: async (call, { deadlineMs }) => {
        const sync = ++this.#syncs;
        // The cache has just recorded the send time, and nothing has left the client yet.
        this.#apply(sync, "before");
        this.#truths.set(this.clock.monotonicMs(), this.#truth());
        this.network.onResult = this.#apply.bind(this, sync, "result");
        const pending = sendSync(context, call, { deadlineMs, streams, nextSignal: () => signal });
        this.#apply(sync, "after");
        const reply = await pending.finally(() => (this.#violation ??= this.#lapsedLease()));
        streams.maintain();
        // The authority's advice would make every later Sync arrive just before a poll (P-40).
        return sync === 2 ? { ...reply, nextSyncMs: 0 } : reply;
      },
      watch: (_, listener) => {
        this.watchListener = listener;
        return { cancel: () => undefined };
      },
    };
    return transport as Transport;
  }

  #apply(sync: number, moment: Moment): void {
    for (const step of this.#steps)
      if (step.sync === sync && step.moment === moment) step.apply(this);
  }

  #truth(): Truth {
    const { incident, held } = this.log;
    return {
      heads: this.#hub.tails.map(({ partition }) => this.log.head(partition)),
      frozen: new Set(held),
      boundMs: incident?.maxStalenessMs ?? L_MS,
      deploymentId: this.service.deploymentId,
      tenant: this.tenant,
    };
  }

  #unsoundLease(): string | undefined {
    for (const [partition, { lease }] of this.cache.partitions.entries()) {
      const flaw = lease && this.#flawOf(lease, partition);
      if (flaw !== undefined) return `I4: the lease of p${partition} ${flaw}`;
    }
    return undefined;
  }

  #flawOf({ sentAt, leaseDurationMs }: Lease, partition: number): string | undefined {
    const truth = this.#truths.get(sentAt.monotonicMs);
    if (truth === undefined) return "does not start when a Sync was sent";
    const head = truth.heads[partition];
    const applied = this.cache.partitions[partition]?.appliedRevision;
    if (head === undefined || truth.frozen.has(partition)) return "rests on no read";
    if (applied === undefined || compareRevisions(applied, head) < 0) return "misses an event";
    if (leaseDurationMs > truth.boundMs) return "is longer than the bound in effect";
    // A change while the request was in flight may already be reflected.
    const sources = [truth, this.#truth()];
    if (!sources.some(({ deploymentId }) => deploymentId === this.#client.deploymentId)) {
      return "is for another deployment";
    }
    const isCovered = sources.some(({ tenant }) => this.#client.coverage.includes(tenant));
    return isCovered ? undefined : "is for other tenants than the caller's";
  }

  /** Called just before a response is applied, when the leases are oldest. One Sync may fail. */
  #lapsedLease(): string | undefined {
    const { misuse } = this.network;
    if (misuse !== undefined) return `P-128: a Sync is written to a stream that ${misuse}`;
    if (this.#syncs === 1 || this.mayLapse || this.failuresAllowed > 1) return undefined;
    return this.#expiredLease("P-128");
  }

  #expiredLease(label: string): string | undefined {
    const expired = this.#hub.tails.find(({ partition }) => {
      const { lease } = this.cache.partitions[partition] ?? {};
      const holds = lease !== undefined && leaseHolds(lease, instantOf(this.clock));
      return !holds && !this.log.held.has(partition);
    });
    return expired && `${label}: the lease of p${expired.partition} has expired`;
  }

  #incompleteRecovery(): string | undefined {
    const { carrier, blocksStreams } = this.network;
    const { syncFailures } = this.#client.counters;
    if (syncFailures > this.failuresAllowed) return `P-128: ${syncFailures} Syncs have failed`;
    if (this.drains > 0) return "P-120: the drain does not finish";
    if (carrier === undefined && !blocksStreams) return "P-128: Syncs do not return to a stream";
    return this.#truth().boundMs === 0 ? undefined : this.#expiredLease("I15");
  }
}
