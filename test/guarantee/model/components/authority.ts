import type { SyncReply, WatchMessage } from "#client/base/event.js";
import type { Revision } from "#client/base/revision.js";
import type { ValidationReply } from "#client/base/session.js";
import { fromSyncResponse, fromWatchResponse } from "#client/transport/revocation-messages.js";
import { fromValidateResponse } from "#client/transport/session-messages.js";
import { IncidentTracker } from "#server/revocations/log/incident-tracker.js";
import { RevocationHub } from "#server/revocations/log/revocation-hub.js";
import { createTenantFilter } from "#server/revocations/log/tenant-filter.js";
import { resolveWatchOptions } from "#server/revocations/log/watch-options.js";
import { WatcherRegistry } from "#server/revocations/stream/watcher-registry.js";
import type { WatchSink } from "#server/revocations/stream/watcher-types.js";
import { buildSyncResult } from "#server/revocations/sync/sync-result.js";
import { codecWithCurrentBound, encodeSyncResponse } from "#server/rpc/wire/event-codec.js";
import { encodeValidateReply } from "#server/rpc/wire/validate-reply.js";
import {
  SyncRevocationsResponse,
  ValidateSessionResponse,
  WatchRevocationsResponse,
} from "@coatcheck/proto";

import { ManualClock } from "../../../kit/time/manual-clock.js";
import { StrictReader } from "../../../unit/server/revocations/strict-reader.js";
import {
  FailingStore,
  type Failover,
  type Reassertion,
  type Standing,
  type Write,
} from "./failover-store.js";
import { describeState } from "./fingerprint.js";
import type { ModelSession } from "./sessions.js";

/** Something that reaches the authority. `slot` names the question that is answered. */
export type AuthorityInput =
  | { readonly kind: "write"; readonly write: Write }
  | Failover
  | Reassertion
  | { readonly kind: "validate"; readonly slot: number; readonly session: ModelSession }
  | { readonly kind: "sync"; readonly slot: number; readonly position: readonly Revision[] }
  | { readonly kind: "watch"; readonly position: readonly Revision[] }
  | { readonly kind: "pulled" }
  | { readonly kind: "pass" };

/** Something that the authority says, as the client reads it. */
export type AuthorityOutput =
  | { readonly kind: "answer"; readonly slot: number; readonly reply: ValidationReply }
  | { readonly kind: "synced"; readonly slot: number; readonly reply: SyncReply }
  | { readonly kind: "message"; readonly message: WatchMessage }
  /** The stream broke a promise of its own. */
  | { readonly kind: "fault"; readonly fault: string };

/** The truth, which no client knows. */
export interface AuthorityView {
  /** Every event that was ever committed, in that order. */
  readonly committed: readonly Revision[];
  /** In the order of the configuration's sessions. */
  readonly standings: readonly Standing[];
  /** The writes of each partition that a failover can lose. */
  readonly writes: readonly number[];
  /** The events of each partition that ended sessions and were lost. */
  readonly lostEnds: readonly number[];
  readonly generations: readonly number[];
  readonly heldPulls: number;
}

/** The options of the authority in one configuration. */
interface AuthorityOptions {
  readonly sessions: readonly ModelSession[];
  readonly maxStalenessMs: number;
  readonly stepMs: number;
  /** The time for which a session lives, in ms. */
  readonly lifeMs: number;
  /** The events that the log of a partition keeps, and those that are in memory. */
  readonly retention: number;
  readonly ringCapacity: number;
  readonly arePullsSlow: boolean;
}

/** One replica as shipped, its tails, streams and answers, over a store that fails over. */
export class AuthorityPart {
  readonly #options: AuthorityOptions;
  readonly #clock = new ManualClock();
  readonly #store: FailingStore;
  readonly #incidents: IncidentTracker;
  readonly #hub: RevocationHub;
  readonly #watchers: WatcherRegistry;
  /** Syncs that wait, by slot, each with the number of pulls that have to be answered before. */
  readonly #syncs = new Map<number, number>();
  #stream: { isCut: boolean } | undefined;
  #outputs: AuthorityOutput[] = [];

  private constructor(options: AuthorityOptions) {
    const { maxStalenessMs, ringCapacity } = options;
    this.#options = options;
    this.#store = new FailingStore(options);
    this.#incidents = new IncidentTracker(this.#clock, maxStalenessMs);
    const environment = {
      log: this.#incidents.observe(this.#store),
      clock: this.#clock,
      codec: codecWithCurrentBound(() => this.#incidents.maxStalenessMs),
      options: resolveWatchOptions({
        maxStalenessMs,
        ringCapacity,
        // Time stands still here: nothing may wait for it.
        streamsPerTurnMin: Infinity,
        syncPullSpacingMs: 0,
      }),
    };
    this.#hub = new RevocationHub(environment);
    this.#watchers = new WatcherRegistry({ ...environment, hub: this.#hub });
  }

  /** Starts a replica that follows a log with the sessions of the configuration. */
  static async start(options: AuthorityOptions): Promise<AuthorityPart> {
    const part = new AuthorityPart(options);
    part.#hub.start();
    await settle();
    part.#store.isSlow = options.arePullsSlow;
    return part;
  }

  /**
   * Takes something in, and returns what is said because of it.
   *
   * @public Called as a `Part`.
   */
  async take(input: AuthorityInput): Promise<readonly AuthorityOutput[]> {
    this.#outputs = [];
    this.#begin(input);
    await settle();
    return this.#outputs;
  }

  /** @public Called as a `Part`. */
  describe(): string {
    const followed = this.#hub.tails.slice(0, this.#store.writes.length);
    const stream = this.#stream;
    return describeState(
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

  /** @public Called as a `Part`. */
  view(): AuthorityView {
    return {
      committed: [...this.#store.committed],
      standings: this.#options.sessions.map((session) => this.#store.standingOf(session)),
      writes: this.#store.writes,
      lostEnds: this.#store.lostEnds,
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
      case "say-again":
        this.#store.sayAgain(input);
        return;
      case "validate":
        this.#outputs.push({
          kind: "answer",
          slot: input.slot,
          reply: this.#answer(input.session),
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
      case "pass":
        this.#store.pass(this.#options.stepMs);
    }
  }

  #answer(session: ModelSession): ValidationReply {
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
      (answer) => {
        const grant = { deploymentId: "d", maxStalenessMs: this.#incidents.maxStalenessMs };
        const response = SyncRevocationsResponse.decode(encodeSyncResponse(answer, grant));
        this.#syncs.delete(slot);
        this.#outputs.push({ kind: "synced", slot, reply: fromSyncResponse(response) });
      },
      () => undefined,
    );
  }

  /** Opens a stream. The one before is cut: a client has one, but for a moment. */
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

/** Reads a message as the client does, and holds it against what a stream promises (I5 to I8). */
function readMessage(reader: StrictReader, bytes: Uint8Array): AuthorityOutput {
  const response = WatchRevocationsResponse.decode(bytes);
  try {
    reader.read(response);
  } catch (error) {
    return { kind: "fault", fault: `R3: ${error instanceof Error ? error.message : "?"}` };
  }
  const message = fromWatchResponse(response);
  return message === undefined
    ? { kind: "fault", fault: "R3: a message that says nothing" }
    : { kind: "message", message };
}

function byPartition(position: readonly Revision[]): ReadonlyMap<number, Revision> {
  return new Map(position.map((revision) => [revision.partition, revision]));
}

/** Lets everything that waits only on promises run to its next real wait. */
async function settle(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
}
