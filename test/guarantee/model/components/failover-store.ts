import type { RevocationEvent } from "#server/session/event.ts";
import type { Revision } from "#server/session/revision.ts";
import type { ValidateReply } from "#server/store/commands/validate-session.ts";
import { setIncident } from "#server/store/memory/admin.ts";
import { createSession } from "#server/store/memory/create-session.ts";
import {
  activeIncident,
  type MemoryPartition,
} from "#server/store/memory/partition/memory-partition.ts";
import {
  type NotificationListener,
  PULL_MAX,
  type PullResult,
  type RevocationLog,
} from "#server/store/revocation-log.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";

import { Primary } from "../../schedules/primary.ts";
import {
  change,
  createCommand,
  revoke,
  revokeGroup,
  validate,
} from "../../schedules/store-operations.ts";
import type { SimulatedTime } from "../../schedules/time.ts";
import { type ModelSession, SUBJECTS, TENANT } from "./sessions.ts";

export type Write =
  | { readonly kind: "create"; readonly session: ModelSession }
  | { readonly kind: "revoke"; readonly session: ModelSession }
  | { readonly kind: "change"; readonly session: ModelSession }
  | {
      readonly kind: "logout";
      readonly subject: string;
      readonly except: ModelSession | undefined;
    }
  | { readonly kind: "grant"; readonly maxStalenessMs: number };

/** A session's status on the partition's current timeline. An expired session counts as live. */
export type SessionStatus = "absent" | "live" | "revoked";

export interface Failover {
  readonly kind: "fail-over";
  readonly partition: number;
  /** The number of latest writes that the new primary lacks. */
  readonly lost: number;
}

/** An authority instance replays revocations that a failover lost. */
export interface Replay {
  readonly kind: "replay";
  readonly partition: number;
  /** The number of lost events, oldest first, that the instance saw before it stopped. */
  readonly remembered: number;
}

interface Partition {
  primary: Primary;
  /** Every operation so far, serialized. Equal lists produce equal partitions. */
  readonly operations: string[];
  writes: number;
}

const START_MS = 1;

/** The memory store's first generation. Each failover adds one. */
export const FIRST_GENERATION = START_MS * 1_000;

/** Longer than any run of the model. */
const FOREVER_MS = 60_000;

const UNKNOWN_PARTITION = new StoreUnavailableError("This partition is not in the model", "no");

/** Partitions of the real memory store, with simulated failovers. */
export class FailoverStore implements RevocationLog {
  /** The revision of every event that was ever committed, including lost events. */
  readonly committed: Revision[] = [];
  /** If true, a pull reads the log immediately but returns only after `release`. */
  isSlow = false;
  readonly #time: SimulatedTime = { nowMs: START_MS };
  readonly #lifetimeMs: number;
  readonly #partitions: readonly Partition[];
  readonly #listeners = new Set<NotificationListener>();
  #held: { readonly head: Revision; readonly release: () => void }[] = [];
  #events = 0;

  /** `retention` is the number of events that each partition's log retains. */
  constructor(options: {
    readonly sessions: readonly ModelSession[];
    readonly lifetimeMs: number;
    readonly retention: number;
  }) {
    this.#lifetimeMs = options.lifetimeMs;
    const start = {
      logRetention: options.retention,
      time: this.#time,
      startedAtMs: START_MS,
    };
    const numbers = new Set(options.sessions.map(({ partition }) => partition));
    this.#partitions = [...numbers].map((partition) => ({
      primary: new Primary({ partition, ...start }),
      operations: [],
      writes: 0,
    }));
    for (const session of options.sessions) {
      if (!session.isLate) this.write({ kind: "create", session });
    }
    for (const partition of this.#partitions) partition.writes = 0;
  }

  advance(ms: number): void {
    this.#time.nowMs += ms;
  }

  write(write: Write): void {
    const number = partitionOf(write);
    const partition = this.#at(number);
    this.#events += 1;
    const eventId = `e${this.#events}`;
    this.#change(number, JSON.stringify(write), () => {
      partition.primary.change((data) => {
        perform(data, write, { eventId, lifetimeMs: this.#lifetimeMs });
      });
      partition.writes += 1;
    });
  }

  failOver(failover: Failover): void {
    const partition = this.#at(failover.partition);
    this.#change(failover.partition, JSON.stringify(failover), () => {
      partition.primary = partition.primary.successor(failover.lost);
      partition.writes += 1 - failover.lost;
    });
  }

  replay(replay: Replay): void {
    const partition = this.#at(replay.partition);
    this.#change(replay.partition, JSON.stringify(replay), () => {
      const events = lostRevocationsOf(partition.primary).slice(0, replay.remembered);
      partition.primary.replay(events);
      partition.writes += events.length;
    });
  }

  /** All state that affects the store's future responses. */
  get state(): unknown {
    const operations = this.#partitions.map((partition) => partition.operations);
    return { operations, nowMs: this.#time.nowMs, held: this.#held };
  }

  /** For each partition, the number of writes that a failover can lose. */
  get writes(): readonly number[] {
    return this.#partitions.map(({ writes }) => writes);
  }

  /** For each partition, the number of revocation events that its current timeline lacks. */
  get lostRevocations(): readonly number[] {
    return this.#partitions.map(({ primary }) => lostRevocationsOf(primary).length);
  }

  get generations(): readonly number[] {
    return this.#partitions.map(({ primary }) => primary.data.log.head.generation);
  }

  get heldPulls(): number {
    return this.#held.length;
  }

  validate({ id, partition }: ModelSession): ValidateReply {
    return validate(this.#at(partition).primary.data, { sessionId: id, tokenDigest: id }, TENANT);
  }

  statusOf(session: ModelSession): SessionStatus {
    const { outcome } = this.validate(session);
    if (outcome === "not-found") return "absent";
    return outcome === "revoked" ? "revoked" : "live";
  }

  async pull(partition: number, from: Revision | undefined, limit: number): Promise<PullResult> {
    const { primary } = this.#at(partition);
    // Read before waiting, so that a delayed pull returns stale data.
    const result = primary.pull(from, limit);
    const incident = activeIncident(primary.data.incident, this.#time.nowMs);
    if (this.isSlow) {
      await new Promise<void>((release) => {
        this.#held.push({ head: result.head, release });
      });
    }
    return { ...result, incident };
  }

  async pullHistory(...args: Parameters<RevocationLog["pull"]>): Promise<PullResult> {
    return await this.pull(...args);
  }

  onNotification(listener: NotificationListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  release(): void {
    const held = this.#held;
    this.#held = [];
    for (const { release } of held) release();
  }

  /** Changes a partition, records the committed events, and notifies the authority instance. */
  #change(number: number, operation: string, work: () => void): void {
    const partition = this.#at(number);
    // All primaries of a partition share this list.
    const { committed } = partition.primary;
    const before = committed.length;
    const { head } = partition.primary.data.log;
    work();
    partition.operations.push(operation);
    this.committed.push(...committed.slice(before).map(({ revision }) => revision));
    const { events } = partition.primary.pull(head, PULL_MAX);
    // The instance under test performs every other operation, and gets its events (P-124).
    const isOwn = events.length > 0 && partition.operations.length % 2 === 0;
    for (const listener of this.#listeners) listener(number, isOwn ? events : undefined);
  }

  #at(partition: number): Partition {
    const found = this.#partitions[partition];
    if (found === undefined) throw UNKNOWN_PARTITION;
    return found;
  }
}

/** Lists the revocation events that the current timeline lacks, each as first committed. */
function lostRevocationsOf(primary: Primary): readonly RevocationEvent[] {
  const firsts = new Map<string, RevocationEvent>();
  for (const event of primary.committed) {
    const isLost = event.kind === "revoked" && !primary.has(event.eventId);
    if (isLost && !firsts.has(event.eventId)) firsts.set(event.eventId, event);
  }
  return [...firsts.values()];
}

function partitionOf(write: Write): number {
  if (write.kind === "logout") return SUBJECTS.indexOf(write.subject);
  return write.kind === "grant" ? 0 : write.session.partition;
}

function perform(
  data: MemoryPartition,
  write: Write,
  { eventId, lifetimeMs }: { readonly eventId: string; readonly lifetimeMs: number },
): void {
  const tenantIds = [TENANT];
  switch (write.kind) {
    case "create": {
      const creation = createCommand(nameOf(write.session));
      const policy = { ...creation.policy, absoluteTimeoutMs: lifetimeMs };
      createSession(data, { ...creation, policy });
      return;
    }
    case "revoke":
      revoke(data, nameOf(write.session), { tenantIds, eventId });
      return;
    case "change":
      change(data, nameOf(write.session), { tenantIds, eventId, isQuiet: false });
      return;
    case "logout": {
      const { subject, except } = write;
      const scope = { kind: "subject", tenantId: TENANT, subject, exceptSessionId: except?.id };
      revokeGroup(data, { ...scope, kind: "subject" }, eventId);
      return;
    }
    case "grant":
      grant(data, write.maxStalenessMs, eventId);
  }
}

function nameOf({ id, subject, partition }: ModelSession): Parameters<typeof createCommand>[0] {
  return { sessionId: id, tenantId: TENANT, subject, partition };
}

/** Changes the staleness bound L, as an operator does in an incident. */
function grant(data: MemoryPartition, maxStalenessMs: number, eventId: string): void {
  const isNone = maxStalenessMs === 0;
  setIncident(data, {
    partition: data.partition,
    maxStalenessMs: isNone ? undefined : maxStalenessMs,
    stopCaching: isNone,
    stopCreating: false,
    lastsMs: FOREVER_MS,
    rank: 0,
    leads: true,
    eventId,
    audit: undefined,
    reasonAdmin: "",
  });
}
