import type { RotationTrigger } from "#server/session/outcome.ts";
import type { Revision } from "#server/session/revision.ts";
import type { ValidateReply } from "#server/store/commands/validate-session.ts";
import { createSession } from "#server/store/memory/create-session.ts";
import type { MemoryPartition } from "#server/store/memory/partition/memory-partition.ts";

import { AuthorityInstance } from "./authority-instance.ts";
import type { CachingClient } from "./caching-client.ts";
import { LONG_LIFETIME_MS, PARTITIONS, SESSION_LIFETIME_MS, TENANTS } from "./constants.ts";
import type { PartitionTruth, SessionTruth } from "./invariants.ts";
import { Primary } from "./primary.ts";
import { sign, type SignedCopy } from "./signed-sessions.ts";
import { change, createCommand, rotate } from "./store-operations.ts";
import type { SimulatedTime } from "./time.ts";
import { endOf, issueTokens } from "./tokens.ts";

const SESSIONS_MAX = 8;

export interface StoreOptions {
  readonly logRetention: number;
  /** One partition's clock is ahead of the other's, which shows the true time. */
  readonly skew: { readonly partition: number; readonly aheadMs: number };
}

/** The store's primaries, the authority instances, and the ground truth about sessions. */
export class Authority {
  readonly sessions: SessionTruth[] = [];
  /** Every signed session that any instance has issued, oldest first. */
  readonly signed: SignedCopy[] = [];
  readonly partitions: readonly PartitionTruth[];
  readonly instances: AuthorityInstance[];
  /** The revocations that failovers lost, and the events that were replayed. */
  readonly counts = { lost: 0, replayed: 0 };
  /** The only delegation key, which all instances share. */
  readonly #keys: [string] = ["key"];
  readonly #time: SimulatedTime;
  readonly #authors = new Map<string, CachingClient | undefined>();

  constructor(time: SimulatedTime, { logRetention, skew }: StoreOptions) {
    this.#time = time;
    const startedAtMs = time.nowMs;
    this.partitions = PARTITIONS.map((partition) => ({
      primary: new Primary({
        partition,
        logRetention,
        time,
        startedAtMs,
        aheadMs: partition === skew.partition ? skew.aheadMs : 0,
      }),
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

  /**
   * Signs a session, and returns true if a replaced primary did so. That does not count as serving
   * (`staleAtMs`), because a signed session must not extend the bound.
   */
  sign(instance: AuthorityInstance, session: SessionTruth, updated?: ValidateReply): boolean {
    const primary = instance.primary(session.partition);
    const copies = sign(primary.data, session, { nowMs: this.#time.nowMs, updated });
    this.signed.push(...copies);
    return copies.length > 0 && primary !== this.#truthOf(session.partition).primary;
  }

  /** Removes the key of all existing delegation tokens. Later ones have a new key. */
  removeKey(): void {
    this.#keys[0] += "+";
    for (const token of this.sessions.flatMap(({ tokens }) => tokens)) {
      if (token.tokenFamily)
        token.keyRemovedAtMs = Math.min(token.keyRemovedAtMs, this.#time.nowMs);
    }
  }

  partitionOf({ partition }: SessionTruth): PartitionTruth {
    return this.#truthOf(partition);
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

  /** Updates each live session of a subject in a write of its own, which logs an event. */
  changeSessions(
    instance: AuthorityInstance,
    { tenantId, subject, partition }: Pick<SessionTruth, "tenantId" | "subject" | "partition">,
  ): { readonly sessionId: string; readonly version: number; readonly revision: Revision }[] {
    return this.sessions.flatMap((session) => {
      if (session.subject !== subject || session.partition !== partition) return [];
      if (session.tenantId !== tenantId) return [];
      const options = { tenantIds: [tenantId], eventId: this.newEvent(), isQuiet: false };
      const result = this.change(instance, partition, (data) => change(data, session, options));
      if (result === undefined) return [];
      const { record, revision } = result;
      return [{ sessionId: session.sessionId, version: record.version, revision }];
    });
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
    const clock = { nowMs: this.#time.nowMs, aheadMs: primary.aheadMs };
    for (const session of this.sessions) {
      if (session.partition !== partition) continue;
      const hasEnded = primary.hasEnded(session.sessionId);
      session.hasEnded ||= hasEnded;
      if (!isCurrent) continue;
      const record = primary.data.records.get(session.sessionId);
      for (const token of session.tokens) token.endsAtMs = endOf(token, record, clock);
      if (session.endedAtMs !== undefined && !hasEnded) this.counts.lost += 1;
      session.endedAtMs = hasEnded ? (session.endedAtMs ?? this.#time.nowMs) : undefined;
    }
  }
}
