import { createSession } from "#server/store/memory/create-session.js";
import type { MemoryPartition } from "#server/store/memory/partition/memory-partition.js";

import { Replica } from "./authority-instance.js";
import type { CachingClient } from "./caching-client.js";
import { LIFE_MS, PARTITIONS, TENANTS } from "./constants.js";
import type { KnownPartition, KnownSession } from "./invariants.js";
import { Primary } from "./primary.js";
import { creationOf } from "./store-operations.js";
import type { WorldTime } from "./time.js";

const SESSIONS_MAX = 8;

/** The whole authority: the primaries of its store, its replicas, and the truth about sessions. */
export class Authority {
  readonly sessions: KnownSession[] = [];
  readonly partitions: readonly KnownPartition[];
  readonly replicas: Replica[];
  /** The number of ends that a failover lost, and of events that were said again after one. */
  readonly counts = { lost: 0, saidAgain: 0 };
  readonly #time: WorldTime;
  readonly #authors = new Map<string, CachingClient | undefined>();

  constructor(time: WorldTime, logRetention: number) {
    this.#time = time;
    const startedAtMs = time.nowMs;
    this.partitions = PARTITIONS.map((partition) => ({
      primary: new Primary({ partition, logRetention, time, startedAtMs }),
      staleAtMs: -Infinity,
    }));
    this.replicas = [this.#start(), this.#start()];
  }

  /** One of the sessions there are. */
  pick(who: number): KnownSession | undefined {
    return this.sessions[who % Math.max(1, this.sessions.length)];
  }

  replica(index: number): Replica {
    const replica = this.replicas[index];
    if (replica === undefined) throw new RangeError(`There is no replica ${index}`);
    return replica;
  }

  /** Creates a session. The number decides its partition, tenant and subject. */
  create(who: number): void {
    if (this.sessions.length >= SESSIONS_MAX) return;
    const partition = who % PARTITIONS.length;
    const session = {
      sessionId: `0${partition}${String(this.sessions.length).padStart(22, "x")}`,
      tenantId: TENANTS[(who >> 1) % TENANTS.length] ?? "",
      subject: `s${who >> 3}`,
      partition,
    };
    const creation = creationOf(session);
    this.#of(partition).primary.change((data) => createSession(data, creation));
    const deadlineMs = this.#time.nowMs + LIFE_MS;
    this.sessions.push({ ...session, deadlineMs, endedAtMs: undefined, hasEnded: false });
  }

  /** The last time that a replaced primary answered for a session's partition. */
  staleAtMs({ partition }: KnownSession): number {
    return this.#of(partition).staleAtMs;
  }

  /** Names the event that a client is about to cause. */
  newEvent(author?: CachingClient): string {
    const eventId = `e${this.#authors.size}`;
    this.#authors.set(eventId, author);
    return eventId;
  }

  /** The client that caused an event, if one did. */
  authorOf(eventId: string): CachingClient | undefined {
    return this.#authors.get(eventId);
  }

  /** Changes the data of a partition through a replica. */
  change<T>(replica: Replica, partition: number, apply: (data: MemoryPartition) => T): T {
    const result = replica.change(partition, apply);
    this.#judge(partition, replica.primary(partition));
    return result;
  }

  /** Notes that a replica answers for a partition: maybe from a primary that was replaced. */
  noteAnswer(replica: Replica, partition: number): void {
    const known = this.#of(partition);
    if (replica.primary(partition) !== known.primary) known.staleAtMs = this.#time.nowMs;
  }

  /** Has another primary take over a partition, which all replicas find but one. */
  failOver(partition: number, given: { readonly lost: number; readonly stranded: Replica }): void {
    const known = this.#of(partition);
    known.primary = known.primary.successor(given.lost);
    for (const replica of this.replicas) {
      if (replica !== given.stranded) this.#move(replica, partition);
    }
    this.#judge(partition);
  }

  /** Has a replica find the primary of a partition, unless it has ended. */
  find(replica: Replica, partition: number): void {
    if (!this.replicas.includes(replica)) return;
    this.#move(replica, partition);
    this.#judge(partition);
  }

  /** Ends a replica, with all that it remembered, and starts another one. */
  restart(index: number): void {
    this.replicas[index] = this.#start();
  }

  #start(): Replica {
    return new Replica(
      this.#time,
      this.partitions.map(({ primary }) => primary),
    );
  }

  #move(replica: Replica, partition: number): void {
    this.counts.saidAgain += replica.moveTo(partition, this.#of(partition).primary);
  }

  #of(partition: number): KnownPartition {
    const known = this.partitions[partition];
    if (known === undefined) throw new RangeError(`There is no partition ${partition}`);
    return known;
  }

  /** Looks at which sessions have ended: on the history that survives, or on another one. */
  #judge(partition: number, primary = this.#of(partition).primary): void {
    const isCurrent = primary === this.#of(partition).primary;
    for (const session of this.sessions) {
      if (session.partition !== partition) continue;
      const hasEnded = primary.hasEnded(session.sessionId);
      session.hasEnded ||= hasEnded;
      if (!isCurrent) continue;
      if (session.endedAtMs !== undefined && !hasEnded) this.counts.lost += 1;
      session.endedAtMs = hasEnded ? (session.endedAtMs ?? this.#time.nowMs) : undefined;
    }
  }
}
