import type { RotationTrigger } from "#server/session/outcome.js";
import { createSession } from "#server/store/memory/create-session.js";
import type { MemoryPartition } from "#server/store/memory/partition/memory-partition.js";

import { AuthorityInstance } from "./authority-instance.js";
import type { CachingClient } from "./caching-client.js";
import { LONG_LIFETIME_MS, PARTITIONS, SESSION_LIFETIME_MS, TENANTS } from "./constants.js";
import type { PartitionTruth, SessionTruth } from "./invariants.js";
import { Primary } from "./primary.js";
import { createCommand, rotate } from "./store-operations.js";
import type { SimulatedTime } from "./time.js";
import { endOf, issueTokens } from "./tokens.js";

const SESSIONS_MAX = 8;

/** The store's primaries, the authority instances, and the ground truth about sessions. */
export class Authority {
  readonly sessions: SessionTruth[] = [];
  readonly partitions: readonly PartitionTruth[];
  readonly instances: AuthorityInstance[];
  /** The revocations that failovers lost, and the events that were replayed. */
  readonly counts = { lost: 0, replayed: 0 };
  /** The only delegation key, which all instances share. */
  readonly #keys: [string] = ["key"];
  readonly #time: SimulatedTime;
  readonly #authors = new Map<string, CachingClient | undefined>();

  constructor(time: SimulatedTime, logRetention: number) {
    this.#time = time;
    const startedAtMs = time.nowMs;
    this.partitions = PARTITIONS.map((partition) => ({
      primary: new Primary({ partition, logRetention, time, startedAtMs }),
      staleAtMs: -Infinity,
    }));
    this.instances = [this.#start(), this.#start()];
  }

  pick(selector: number): SessionTruth | undefined {
    return this.sessions[selector % Math.max(1, this.sessions.length)];
  }

  instance(index: number): AuthorityInstance {
    const instance = this.instances[index];
    if (instance === undefined) throw new RangeError(`There is no instance ${index}`);
    return instance;
  }

  /** Creates a session. `selector` determines its partition, tenant and subject. */
  create(selector: number): void {
    if (this.sessions.length >= SESSIONS_MAX) return;
    const partition = selector % PARTITIONS.length;
    const session = {
      sessionId: `0${partition}${String(this.sessions.length).padStart(22, "x")}`,
      tenantId: TENANTS[(selector >> 1) % TENANTS.length] ?? "",
      subject: `s${selector >> 3}`,
      partition,
    };
    const lifetimeMs = this.sessions.length % 2 === 0 ? LONG_LIFETIME_MS : SESSION_LIFETIME_MS;
    const creation = createCommand(session, lifetimeMs);
    const { primary } = this.#truthOf(partition);
    primary.change((data) => createSession(data, creation));
    const deadlineMs = this.#time.nowMs + lifetimeMs;
    const tokens = issueTokens(
      primary.data.records.get(session.sessionId),
      this.#time.nowMs,
      this.#keys[0],
    );
    this.sessions.push({ ...session, tokens, deadlineMs, endedAtMs: undefined, hasEnded: false });
  }

  /** Rotates a session's token, and exchanges the new one for delegation tokens. */
  rotate(instance: AuthorityInstance, session: SessionTruth, trigger: RotationTrigger): void {
    const { sessionId, partition, tokens } = session;
    const command = { sessionId, trigger, eventId: this.newEvent() };
    const revision = instance.change(partition, (data) => rotate(data, command));
    if (revision === undefined) return;
    for (const { rotations } of tokens) rotations.push(revision);
    const record = instance.primary(partition).data.records.get(sessionId);
    tokens.push(...issueTokens(record, this.#time.nowMs, this.#keys[0]));
    this.#updateGroundTruth(partition);
  }

  /** Removes the key of all existing delegation tokens. Later ones have a new key. */
  removeKey(): void {
    this.#keys[0] += "+";
    for (const token of this.sessions.flatMap(({ tokens }) => tokens)) {
      if (token.tokenFamily)
        token.keyRemovedAtMs = Math.min(token.keyRemovedAtMs, this.#time.nowMs);
    }
  }

  /** The last time that a replaced primary served the session's partition. */
  staleAtMs({ partition }: SessionTruth): number {
    return this.#truthOf(partition).staleAtMs;
  }

  /** Returns a new event id, and records the client that causes the event. */
  newEvent(author?: CachingClient): string {
    const eventId = `e${this.#authors.size}`;
    this.#authors.set(eventId, author);
    return eventId;
  }

  authorOf(eventId: string): CachingClient | undefined {
    return this.#authors.get(eventId);
  }

  change<T>(
    instance: AuthorityInstance,
    partition: number,
    apply: (data: MemoryPartition) => T,
  ): T {
    const result = instance.change(partition, apply);
    this.#updateGroundTruth(partition, instance.primary(partition));
    return result;
  }

  /** Records the time if the instance serves the partition from a replaced primary. */
  recordServed(instance: AuthorityInstance, partition: number): void {
    const known = this.#truthOf(partition);
    if (instance.primary(partition) !== known.primary) known.staleAtMs = this.#time.nowMs;
  }

  /** Promotes a new primary. Every instance except `stranded` switches to it. */
  failOver(
    partition: number,
    given: { readonly lost: number; readonly stranded: AuthorityInstance },
  ): void {
    const known = this.#truthOf(partition);
    known.primary = known.primary.successor(given.lost);
    for (const instance of this.instances) {
      if (instance !== given.stranded) this.#move(instance, partition);
    }
    this.#updateGroundTruth(partition);
  }

  /** Switches an instance to the current primary, unless the instance has been restarted. */
  find(instance: AuthorityInstance, partition: number): void {
    if (!this.instances.includes(instance)) return;
    this.#move(instance, partition);
    this.#updateGroundTruth(partition);
  }

  /** Replaces an instance with a new one that remembers nothing. */
  restart(index: number): void {
    this.instances[index] = this.#start();
  }

  #start(): AuthorityInstance {
    return new AuthorityInstance(
      this.#time,
      this.partitions.map(({ primary }) => primary),
      this.#keys,
    );
  }

  #move(instance: AuthorityInstance, partition: number): void {
    this.counts.replayed += instance.moveTo(partition, this.#truthOf(partition).primary);
  }

  #truthOf(partition: number): PartitionTruth {
    const known = this.partitions[partition];
    if (known === undefined) throw new RangeError(`There is no partition ${partition}`);
    return known;
  }

  /** Records which sessions have ended, on the surviving timeline or on another one. */
  #updateGroundTruth(partition: number, primary = this.#truthOf(partition).primary): void {
    const isCurrent = primary === this.#truthOf(partition).primary;
    for (const session of this.sessions) {
      if (session.partition !== partition) continue;
      const hasEnded = primary.hasEnded(session.sessionId);
      session.hasEnded ||= hasEnded;
      if (!isCurrent) continue;
      const record = primary.data.records.get(session.sessionId);
      for (const token of session.tokens) token.endsAtMs = endOf(token, record, this.#time.nowMs);
      if (session.endedAtMs !== undefined && !hasEnded) this.counts.lost += 1;
      session.endedAtMs = hasEnded ? (session.endedAtMs ?? this.#time.nowMs) : undefined;
    }
  }
}
