import type { RevocationEvent } from "#server/session/event.js";
import type { Revision } from "#server/session/revision.js";
import type { ValidateReply } from "#server/store/commands/validate-session.js";
import { setIncident } from "#server/store/memory/admin.js";
import { createSession } from "#server/store/memory/create-session.js";
import {
  activeIncident,
  type MemoryPartition,
} from "#server/store/memory/partition/memory-partition.js";
import { validateSession } from "#server/store/memory/validate-session.js";
import type { PullResult, RevocationLog } from "#server/store/revocation-log.js";
import { StoreUnavailableError } from "#server/store/store-error.js";

import { Primary } from "../../schedules/primary.js";
import { change, creationOf, revoke, revokeMany } from "../../schedules/store-operations.js";
import type { WorldTime } from "../../schedules/time.js";
import { type ModelSession, SUBJECTS, TENANT } from "./sessions.js";

/** Something that is written into one partition. */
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

/** The state of a session in the history of a partition. One that has expired was not revoked. */
export type Standing = "absent" | "live" | "revoked";

/** A failover of one partition. */
export interface Failover {
  readonly kind: "fail-over";
  readonly partition: number;
  /** The number of writes that the copy lacks. */
  readonly lost: number;
}

/** A replica says again what ended sessions and was lost since. */
export interface Reassertion {
  readonly kind: "say-again";
  readonly partition: number;
  /** The number of events that it remembers, the oldest first: it went away after that. */
  readonly remembered: number;
}

/** A primary, and what was done to it. */
interface Partition {
  primary: Primary;
  /** Everything since the beginning, in words: the same words make the same partition. */
  readonly done: string[];
  /** The number of writes that a failover can lose. */
  writes: number;
}

/** The instant at which a store begins, by its clock. */
const BEGINNING_MS = 1;

/** The first generation of a partition, as the memory store makes it. A failover adds one. */
export const FIRST_GENERATION = BEGINNING_MS * 1_000;

/** A minute: longer than any run of the model. */
const FOREVER_MS = 60_000;

const NOBODY = new StoreUnavailableError("This partition is not in the model", "no");

/** The store of the model: partitions of the shipped memory store, which fail over. */
export class FailingStore implements RevocationLog {
  /** The place of every event that was ever committed, those that were lost too. */
  readonly committed: Revision[] = [];
  /** True: pulls read the log at once, and their answers wait for `release`. */
  isSlow = false;
  readonly #time: WorldTime = { nowMs: BEGINNING_MS };
  readonly #lifeMs: number;
  readonly #partitions: readonly Partition[];
  readonly #listeners = new Set<(partition: number) => void>();
  #held: { readonly head: Revision; readonly release: () => void }[] = [];
  #events = 0;

  /** Starts with sessions that live for `lifeMs`. A log keeps `retention` events. */
  constructor(options: {
    readonly sessions: readonly ModelSession[];
    readonly lifeMs: number;
    readonly retention: number;
  }) {
    this.#lifeMs = options.lifeMs;
    const start = {
      logRetention: options.retention,
      time: this.#time,
      startedAtMs: BEGINNING_MS,
    };
    const numbers = new Set(options.sessions.map(({ partition }) => partition));
    this.#partitions = [...numbers].map((partition) => ({
      primary: new Primary({ partition, ...start }),
      done: [],
      writes: 0,
    }));
    for (const session of options.sessions) {
      if (!session.isLate) this.write({ kind: "create", session });
    }
    for (const partition of this.#partitions) partition.writes = 0;
  }

  /** Moves the store's clock. */
  pass(ms: number): void {
    this.#time.nowMs += ms;
  }

  /** Writes, and tells the replica of it. */
  write(write: Write): void {
    const number = partitionOf(write);
    const partition = this.#at(number);
    this.#events += 1;
    const eventId = `e${this.#events}`;
    this.#change(number, JSON.stringify(write), () => {
      partition.primary.change((data) => {
        perform(data, write, { eventId, lifeMs: this.#lifeMs });
      });
      partition.writes += 1;
    });
  }

  /** Has another primary take over a partition. */
  failOver(failover: Failover): void {
    const partition = this.#at(failover.partition);
    this.#change(failover.partition, JSON.stringify(failover), () => {
      partition.primary = partition.primary.successor(failover.lost);
      partition.writes += 1 - failover.lost;
    });
  }

  /** Says again what a partition lacks. */
  sayAgain(reassertion: Reassertion): void {
    const partition = this.#at(reassertion.partition);
    this.#change(reassertion.partition, JSON.stringify(reassertion), () => {
      const events = endsLostBy(partition.primary).slice(0, reassertion.remembered);
      partition.primary.sayAgain(events);
      partition.writes += events.length;
    });
  }

  /** Everything that decides what the store will answer. */
  get state(): unknown {
    const done = this.#partitions.map((partition) => partition.done);
    return { done, nowMs: this.#time.nowMs, held: this.#held };
  }

  /** The writes of each partition that a failover can lose. */
  get writes(): readonly number[] {
    return this.#partitions.map(({ writes }) => writes);
  }

  /** The events of each partition that ended sessions and are in its history no more. */
  get lostEnds(): readonly number[] {
    return this.#partitions.map(({ primary }) => endsLostBy(primary).length);
  }

  /** The generation of each partition. */
  get generations(): readonly number[] {
    return this.#partitions.map(({ primary }) => primary.data.log.head.generation);
  }

  /** The pulls that wait for `release`. */
  get heldPulls(): number {
    return this.#held.length;
  }

  /** Answers a token. */
  validate({ id, partition }: ModelSession): ValidateReply {
    return validateSession(this.#at(partition).primary.data, {
      sessionId: id,
      tokenDigest: id,
      tenantId: TENANT,
      touch: false,
      audienceClientIds: [],
      binding: undefined,
      requirements: undefined,
      minRevision: undefined,
    });
  }

  /** Tells what the history that there is knows of a session. */
  standingOf(session: ModelSession): Standing {
    const { outcome } = this.validate(session);
    if (outcome === "not-found") return "absent";
    return outcome === "revoked" ? "revoked" : "live";
  }

  async pull(partition: number, from: Revision | undefined, limit: number): Promise<PullResult> {
    const { primary } = this.#at(partition);
    // Read when the pull starts: an answer that is held back is an old answer.
    const result = primary.pull(from, limit);
    const incident = activeIncident(primary.data.incident, this.#time.nowMs);
    if (this.isSlow) {
      await new Promise<void>((release) => {
        this.#held.push({ head: result.head, release });
      });
    }
    return { ...result, incident };
  }

  async pullHistory(...where: Parameters<RevocationLog["pull"]>): Promise<PullResult> {
    return await this.pull(...where);
  }

  onNotification(listener: (partition: number) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Lets the pulls answer that were held back. */
  release(): void {
    const held = this.#held;
    this.#held = [];
    for (const { release } of held) release();
  }

  /** Changes a partition, notes what was committed, and tells the replica. */
  #change(number: number, words: string, work: () => void): void {
    const partition = this.#at(number);
    // One list for all primaries of a partition.
    const { committed } = partition.primary;
    const before = committed.length;
    work();
    partition.done.push(words);
    this.committed.push(...committed.slice(before).map(({ revision }) => revision));
    for (const listener of this.#listeners) listener(number);
  }

  #at(partition: number): Partition {
    const found = this.#partitions[partition];
    if (found === undefined) throw NOBODY;
    return found;
  }
}

/** Lists the events that ended sessions on a history that is gone, as they were said first. */
function endsLostBy(primary: Primary): readonly RevocationEvent[] {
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
  { eventId, lifeMs }: { readonly eventId: string; readonly lifeMs: number },
): void {
  const tenantIds = [TENANT];
  switch (write.kind) {
    case "create": {
      const creation = creationOf(nameOf(write.session));
      const policy = { ...creation.policy, absoluteTimeoutMs: lifeMs };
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
      revokeMany(data, { ...scope, kind: "subject" }, eventId);
      return;
    }
    case "grant":
      grant(data, write.maxStalenessMs, eventId);
  }
}

function nameOf({ id, subject, partition }: ModelSession): Parameters<typeof creationOf>[0] {
  return { sessionId: id, tenantId: TENANT, subject, partition };
}

/** Grants another L, as an operator does in an incident. */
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
