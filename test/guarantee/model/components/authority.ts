import type { SyncReply, WatchMessage } from "#client/base/event.ts";
import type { Revision } from "#client/base/revision.ts";
import type { ValidationReply } from "#client/base/session.ts";
import { fromSyncResponse, fromWatchResponse } from "#client/transport/revocation-messages.ts";
import { fromValidateResponse } from "#client/transport/session-messages.ts";
import { IncidentTracker } from "#server/revocations/log/incident-tracker.ts";
import { RevocationHub } from "#server/revocations/log/revocation-hub.ts";
import { createTenantFilter } from "#server/revocations/log/tenant-filter.ts";
import { resolveWatchOptions } from "#server/revocations/log/watch-options.ts";
import { WatcherRegistry } from "#server/revocations/stream/watcher-registry.ts";
import type { WatchSink } from "#server/revocations/stream/watcher-types.ts";
import { buildSyncResult } from "#server/revocations/sync/sync-result.ts";
import { codecWithCurrentBound, encodeSyncResponse } from "#server/rpc/wire/event-codec.ts";
import { encodeValidateReply } from "#server/rpc/wire/validate-reply.ts";
import {
  SyncRevocationsResponse,
  ValidateSessionResponse,
  WatchRevocationsResponse,
} from "@coatcheck/proto";

import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { byPartition } from "../../../unit/server/revocations/scripted-log.ts";
import { StrictReader } from "../../../unit/server/revocations/strict-reader.ts";
import {
  type Failover,
  FailoverStore,
  type Replay,
  type SessionStatus,
  type Write,
} from "./failover-store.ts";
import { fingerprintState } from "./fingerprint.ts";
import type { ModelSession } from "./sessions.ts";

/** `slot` identifies a request, so that its response can be matched to it. */
export type AuthorityInput =
  | { readonly kind: "write"; readonly write: Write }
  | Failover
  | Replay
  | { readonly kind: "validate"; readonly slot: number; readonly session: ModelSession }
  | { readonly kind: "sync"; readonly slot: number; readonly position: readonly Revision[] }
  | { readonly kind: "watch"; readonly position: readonly Revision[] }
  | { readonly kind: "pulled" }
  | { readonly kind: "tick" };

/** A message from the authority, decoded as the client would decode it. */
export type AuthorityOutput =
  | { readonly kind: "response"; readonly slot: number; readonly reply: ValidationReply }
  | { readonly kind: "synced"; readonly slot: number; readonly reply: SyncReply }
  | { readonly kind: "message"; readonly message: WatchMessage }
  | { readonly kind: "violation"; readonly violation: string };

/** The authority's actual state, which only the invariant checks can see. */
export interface AuthorityView {
  /** The revision of every event that was ever committed, in commit order. */
  readonly committed: readonly Revision[];
  /** In the order of the configuration's sessions. */
  readonly statuses: readonly SessionStatus[];
  /** For each partition, the number of writes that a failover can lose. */
  readonly writes: readonly number[];
  /** For each partition, the number of revocation events that failovers have lost. */
  readonly lostRevocations: readonly number[];
  readonly generations: readonly number[];
  readonly heldPulls: number;
}

interface AuthorityOptions {
  readonly sessions: readonly ModelSession[];
  readonly maxStalenessMs: number;
  readonly tickMs: number;
  readonly lifetimeMs: number;
  /** The number of events per partition in the log, and in the instance's ring buffer. */
  readonly retention: number;
  readonly ringCapacity: number;
  readonly arePullsSlow: boolean;
}

/** One authority instance: the real log tails, streams and Sync code, on a `FailoverStore`. */
export class AuthorityComponent {
  readonly #options: AuthorityOptions;
  readonly #clock = new ManualClock();
  readonly #store: FailoverStore;
  readonly #incidents: IncidentTracker;
  readonly #hub: RevocationHub;
  readonly #watchers: WatcherRegistry;
  /** The pending Syncs by slot, each with the number of pulls that must complete first. */
  readonly #syncs = new Map<number, number>();
  #stream: { isCut: boolean } | undefined;
  #outputs: AuthorityOutput[] = [];

  private constructor(options: AuthorityOptions) {
    const { maxStalenessMs, ringCapacity } = options;
    this.#options = options;
    this.#store = new FailoverStore(options);
    this.#incidents = new IncidentTracker(this.#clock, maxStalenessMs);
    const environment = {
      log: this.#incidents.observe(this.#store),
      clock: this.#clock,
      codec: codecWithCurrentBound(() => this.#incidents.maxStalenessMs),
      options: resolveWatchOptions({
        maxStalenessMs,
        ringCapacity,
        // The instance's clock is frozen, so nothing may wait for a timer.
        streamsPerTurnMin: Infinity,
        syncPullSpacingMs: 0,
      }),
    };
    this.#hub = new RevocationHub(environment);
    this.#watchers = new WatcherRegistry({ ...environment, hub: this.#hub });
  }

  static async start(options: AuthorityOptions): Promise<AuthorityComponent> {
    const component = new AuthorityComponent(options);
    component.#hub.start();
    await flushPromises();
    component.#store.isSlow = options.arePullsSlow;
    return component;
  }

  async handle(input: AuthorityInput): Promise<readonly AuthorityOutput[]> {
    this.#outputs = [];
    this.#begin(input);
    await flushPromises();
    return this.#outputs;
  }

  fingerprint(): string {
    const followed = this.#hub.tails.slice(0, this.#store.writes.length);
    const stream = this.#stream;
    return fingerprintState(
      {
        store: this.#store.state,
        committed: this.#store.committed,
        tails: followed,
        watchers: stream === undefined ? [] : this.#watchers,
        syncs: this.#syncs,
        maxStalenessMs: this.#incidents.maxStalenessMs,
      },
      { nowMs: 0, ageMaxMs: 0 },
    );
  }

  view(): AuthorityView {
    return {
      committed: [...this.#store.committed],
      statuses: this.#options.sessions.map((session) => this.#store.statusOf(session)),
      writes: this.#store.writes,
      lostRevocations: this.#store.lostRevocations,
      generations: this.#store.generations,
      heldPulls: this.#store.heldPulls,
    };
  }

  #begin(input: AuthorityInput): void {
    switch (input.kind) {
      case "write":
        this.#store.write(input.write);
        return;
      case "fail-over":
        this.#store.failOver(input);
        return;
      case "replay":
        this.#store.replay(input);
        return;
      case "validate":
        this.#outputs.push({
          kind: "response",
          slot: input.slot,
          reply: this.#respond(input.session),
        });
        return;
      case "sync":
        this.#sync(input.slot, input.position);
        return;
      case "watch":
        this.#watch(input.position);
        return;
      case "pulled":
        for (const [slot, pulls] of this.#syncs) this.#syncs.set(slot, pulls - 1);
        this.#store.release();
        return;
      case "tick":
        this.#store.advance(this.#options.tickMs);
    }
  }

  #respond(session: ModelSession): ValidationReply {
    const { maxStalenessMs, allowsCaching } = this.#incidents;
    const reply = this.#store.validate(session);
    const bytes = encodeValidateReply(reply, { maxStalenessMs, cacheable: allowsCaching });
    return fromValidateResponse(ValidateSessionResponse.decode(bytes), { followed: undefined });
  }

  #sync(slot: number, position: readonly Revision[]): void {
    const { maxStalenessMs } = this.#options;
    const request = {
      identity: { caller: "model" },
      position: byPartition(position),
      filter: createTenantFilter(undefined),
    };
    this.#syncs.set(slot, 1 + this.#store.heldPulls);
    buildSyncResult({ hub: this.#hub, clock: this.#clock, maxStalenessMs }, request).then(
      (result) => {
        const grant = { deploymentId: "d", maxStalenessMs: this.#incidents.maxStalenessMs };
        const response = SyncRevocationsResponse.decode(encodeSyncResponse(result, grant));
        this.#syncs.delete(slot);
        this.#outputs.push({ kind: "synced", slot, reply: fromSyncResponse(response) });
      },
      () => undefined,
    );
  }

  /** Opens a stream and cuts the previous one, because a client has two only briefly. */
  #watch(position: readonly Revision[]): void {
    if (this.#stream !== undefined) this.#stream.isCut = true;
    const stream = { isCut: false };
    this.#stream = stream;
    const reader = new StrictReader();
    const sink: WatchSink = {
      isRetiring: false,
      write: async (bytes) => {
        if (!stream.isCut) this.#outputs.push(readMessage(reader, bytes));
        return await Promise.resolve(!stream.isCut);
      },
      release: () => undefined,
    };
    const start = {
      identity: { caller: "model", clientName: "model", instanceId: "1", sdkVersion: "0" },
      filter: createTenantFilter(undefined),
      position: byPartition(position),
      deploymentId: "d",
    };
    this.#watchers.serve(start, sink).catch(() => undefined);
  }
}

/** Decodes a message as the client does, and checks the stream invariants I5 to I8. */
function readMessage(reader: StrictReader, bytes: Uint8Array): AuthorityOutput {
  const response = WatchRevocationsResponse.decode(bytes);
  try {
    reader.read(response);
  } catch (error) {
    return { kind: "violation", violation: `R3: ${error instanceof Error ? error.message : "?"}` };
  }
  const message = fromWatchResponse(response);
  return message === undefined
    ? { kind: "violation", violation: "R3: an empty message" }
    : { kind: "message", message };
}

async function flushPromises(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
}
