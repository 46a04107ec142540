import { setTimeout as sleep } from "node:timers/promises";

import { eventually } from "../../../test/kit/time/eventually.ts";
import {
  createTokenDigest,
  createCommand,
  type SessionRef,
  makeSession,
  revokeCommand,
  validateCommand,
} from "../store-commands.ts";
import type { ObservedStore } from "./observed-store.ts";

/** The number of sessions created before the first revocation, so the Redis replicas have them. */
const INITIAL_SESSIONS = 200;
const WRITERS_PER_STORE = 30;
const READERS_PER_STORE = 10;
const REPLICATION_WAIT_MS = 5_000;
/** Most validations use one of this many most recently ended tokens. */
const RECENT_TOKENS = 100;

/** A token whose revocation or rotation was acknowledged. */
export interface EndedToken {
  readonly session: SessionRef;
  /** `replicated`: the Redis replicas confirmed the revocation. */
  writeKind: "committed" | "replicated" | "login";
  readonly acknowledgedAtMs: number;
}

/** A validation that accepted a token which had ended before the request. */
interface StaleAcceptance {
  readonly sentAtMs: number;
  readonly atMs: number;
  /** True if the store had already seen the token end. */
  readonly hadSeenEnd: boolean;
}

/** Creates, ends and validates sessions on several stores, and records the results. */
export class Load {
  readonly sessions: SessionRef[] = [];
  readonly endedTokens: EndedToken[] = [];
  readonly staleAcceptances: StaleAcceptance[] = [];
  readonly validatedAtMs: number[] = [];
  readonly #stores: readonly ObservedStore[];
  readonly #liveSessions: SessionRef[] = [];
  #isWriting = true;
  #isReading = true;
  #workers: readonly Promise<void>[] = [];
  /** These run in the background, so they do not slow the writers down. */
  readonly #replicationWaits = new Set<Promise<void>>();

  constructor(stores: readonly ObservedStore[]) {
    this.#stores = stores;
  }

  async start(): Promise<void> {
    const needsSessions = (): boolean => this.#liveSessions.length < INITIAL_SESSIONS;
    const creations = this.#stores.flatMap((store) =>
      Array.from({ length: WRITERS_PER_STORE }, () =>
        repeat(needsSessions, () => this.#create(store)),
      ),
    );
    await Promise.all(creations);
    this.#workers = this.#stores.flatMap((store) => [
      ...Array.from({ length: WRITERS_PER_STORE }, () =>
        repeat(
          () => this.#isWriting,
          () => this.#write(store),
        ),
      ),
      ...Array.from({ length: READERS_PER_STORE }, () =>
        repeat(
          () => this.#isReading,
          () => this.#read(store),
        ),
      ),
    ]);
  }

  /** Resolves once the Redis replicas have confirmed `count` revocations. */
  async untilReplicated(count: number): Promise<void> {
    await eventually(
      () => this.endedTokens.filter(({ writeKind }) => writeKind === "replicated").length >= count,
    );
  }

  /** Resolves once `count` more tokens have ended. */
  async untilEnded(count: number): Promise<void> {
    const target = this.endedTokens.length + count;
    await eventually(() => this.endedTokens.length >= target, { intervalMs: 1 });
  }

  stopWriting(): void {
    this.#isWriting = false;
  }

  async stop(): Promise<void> {
    this.#isWriting = false;
    this.#isReading = false;
    await Promise.all(this.#workers);
    await Promise.all(this.#replicationWaits);
  }

  async #create({ store }: ObservedStore): Promise<void> {
    const session = makeSession(this.sessions.length);
    this.sessions.push(session);
    const { kind } = await store.sessions.create(createCommand(session));
    if (kind === "created") this.#liveSessions.push(session);
  }

  /** Creates a session, and ends the oldest live session. */
  async #write(instance: ObservedStore): Promise<void> {
    await this.#create(instance);
    const session = this.#liveSessions.shift();
    if (session === undefined) return;
    const chance = Math.random();
    if (chance < 0.2) await this.#logIn(instance, session);
    else await this.#revoke(instance, session, chance < 0.6);
  }

  async #logIn(instance: ObservedStore, session: SessionRef): Promise<void> {
    const { kind } = await instance.store.sessions.rotate({
      sessionId: session.sessionId,
      presentedDigest: session.tokenDigest,
      trigger: "login",
      successorDigest: createTokenDigest(),
      nonce: "0".repeat(32),
      recoveryDigest: undefined,
      dataUpdate: undefined,
      request: undefined,
      eventId: `login-${session.sessionId}`,
    });
    if (kind === "rotated") this.#recordEnd(instance, session, "login");
  }

  async #revoke(
    instance: ObservedStore,
    session: SessionRef,
    awaitsReplicas: boolean,
  ): Promise<void> {
    const { store } = instance;
    const result = await store.sessions.revoke(revokeCommand(session));
    if (result.kind !== "revoked") return;
    const ended = this.#recordEnd(instance, session, "committed");
    if (!awaitsReplicas) return;
    const wait = store.replicate([result.revision], REPLICATION_WAIT_MS).then((durability) => {
      if (durability === "replicated") ended.writeKind = "replicated";
      this.#replicationWaits.delete(wait);
    });
    this.#replicationWaits.add(wait);
  }

  #recordEnd(
    instance: ObservedStore,
    session: SessionRef,
    writeKind: EndedToken["writeKind"],
  ): EndedToken {
    const ended = { session, writeKind, acknowledgedAtMs: performance.now() };
    instance.endedSessionIds.add(session.sessionId);
    this.endedTokens.push(ended);
    return ended;
  }

  /** Validates a recently ended token, or occasionally a live token. */
  async #read({ store, endedSessionIds }: ObservedStore): Promise<void> {
    const ended = this.endedTokens.at(-1 - Math.floor(Math.random() * RECENT_TOKENS));
    const session = Math.random() < 0.8 ? ended?.session : this.#liveSessions.at(-1);
    if (session === undefined) {
      await sleep(1);
      return;
    }
    const sentAtMs = performance.now();
    const hadSeenEnd = endedSessionIds.has(session.sessionId);
    const { outcome } = await store.sessions.validate(validateCommand(session));
    const atMs = performance.now();
    this.validatedAtMs.push(atMs);
    if (outcome === "valid" && session === ended?.session)
      this.staleAcceptances.push({ sentAtMs, atMs, hadSeenEnd });
  }
}

/** Repeats a call. A failed call acknowledged nothing, so its error is ignored. */
async function repeat(shouldContinue: () => boolean, call: () => Promise<void>): Promise<void> {
  while (shouldContinue()) await call().catch(() => sleep(5));
}
