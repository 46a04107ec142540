import { setTimeout as sleep } from "node:timers/promises";

import { eventually } from "../../../test/kit/time/eventually.js";
import {
  createTokenDigest,
  creationOf,
  type Made,
  makeSession,
  revocationOf,
  validationOf,
} from "../store-commands.js";
import type { FollowingStore } from "./following-store.js";

/** The sessions that there are before anything ends: the replicas have them. */
const SESSIONS = 200;
/** The callers of each store that create and end sessions. */
const WRITERS = 30;
/** The callers of each store that validate. */
const READERS = 10;
/** The longest wait for the replicas of Redis, in ms. */
const REPLICATION_WAIT_MS = 5_000;
/** The sessions ended last, which are validated most. */
const LATEST = 100;

/** A promise about a token that was given with an answer. */
export interface Ended {
  readonly made: Made;
  /** `replicated`: the replicas of Redis were waited for, and had it. */
  promise: "committed" | "replicated" | "login";
  readonly acknowledgedAtMs: number;
}

/** An answer that said "valid" of a token that had ended before it was asked. */
interface WrongAnswer {
  readonly askedAtMs: number;
  readonly atMs: number;
  /** True if the store that gave it had been told of the end before. */
  readonly wasKnown: boolean;
}

/** Callers of some stores that create, end and validate sessions, and note what they are told. */
export class Load {
  readonly sessions: Made[] = [];
  readonly ended: Ended[] = [];
  readonly wrong: WrongAnswer[] = [];
  /** The instants at which validations were answered. */
  readonly answeredAtMs: number[] = [];
  readonly #stores: readonly FollowingStore[];
  readonly #live: Made[] = [];
  #isWriting = true;
  #isReading = true;
  #work: readonly Promise<void>[] = [];
  /** The waits for the replicas of Redis, which keep no caller from its next call. */
  readonly #waits = new Set<Promise<void>>();

  constructor(stores: readonly FollowingStore[]) {
    this.#stores = stores;
  }

  async start(): Promise<void> {
    const isShort = (): boolean => this.#live.length < SESSIONS;
    const creations = this.#stores.flatMap((store) =>
      Array.from({ length: WRITERS }, () => repeat(isShort, () => this.#create(store))),
    );
    await Promise.all(creations);
    this.#work = this.#stores.flatMap((store) => [
      ...Array.from({ length: WRITERS }, () =>
        repeat(
          () => this.#isWriting,
          () => this.#write(store),
        ),
      ),
      ...Array.from({ length: READERS }, () =>
        repeat(
          () => this.#isReading,
          () => this.#read(store),
        ),
      ),
    ]);
  }

  /** Resolves once the replicas of Redis have confirmed that many revocations. */
  async untilReplicated(enough: number): Promise<void> {
    await eventually(
      () => this.ended.filter(({ promise }) => promise === "replicated").length >= enough,
    );
  }

  /** Resolves once that many more tokens have ended. */
  async untilEnded(more: number): Promise<void> {
    const enough = this.ended.length + more;
    await eventually(() => this.ended.length >= enough, { intervalMs: 1 });
  }

  /** Ends no session any more. Validations go on. */
  stopWriting(): void {
    this.#isWriting = false;
  }

  async stop(): Promise<void> {
    this.#isWriting = false;
    this.#isReading = false;
    await Promise.all(this.#work);
    await Promise.all(this.#waits);
  }

  async #create({ store }: FollowingStore): Promise<void> {
    const made = makeSession(this.sessions.length);
    this.sessions.push(made);
    const { kind } = await store.sessions.create(creationOf(made));
    if (kind === "created") this.#live.push(made);
  }

  /** Creates a session, and ends the one that has lived longest. */
  async #write(following: FollowingStore): Promise<void> {
    await this.#create(following);
    const made = this.#live.shift();
    if (made === undefined) return;
    const chance = Math.random();
    if (chance < 0.2) await this.#logIn(following, made);
    else await this.#revoke(following, made, chance < 0.6);
  }

  async #logIn(following: FollowingStore, made: Made): Promise<void> {
    const { kind } = await following.store.sessions.rotate({
      sessionId: made.sessionId,
      presentedDigest: made.tokenDigest,
      trigger: "login",
      successorDigest: createTokenDigest(),
      nonce: "0".repeat(32),
      recoveryDigest: undefined,
      dataUpdate: undefined,
      request: undefined,
      eventId: `login-${made.sessionId}`,
    });
    if (kind === "rotated") this.#note(following, made, "login");
  }

  async #revoke(following: FollowingStore, made: Made, isWaiting: boolean): Promise<void> {
    const { store } = following;
    const result = await store.sessions.revoke(revocationOf(made));
    if (result.kind !== "revoked") return;
    const ended = this.#note(following, made, "committed");
    if (!isWaiting) return;
    const waiting = store.replicate([result.revision], REPLICATION_WAIT_MS).then((reached) => {
      if (reached === "replicated") ended.promise = "replicated";
      this.#waits.delete(waiting);
    });
    this.#waits.add(waiting);
  }

  #note(following: FollowingStore, made: Made, promise: Ended["promise"]): Ended {
    const ended = { made, promise, acknowledgedAtMs: performance.now() };
    following.known.add(made.sessionId);
    this.ended.push(ended);
    return ended;
  }

  /** Validates one of the tokens that ended last, or now and then one that lives. */
  async #read({ store, known }: FollowingStore): Promise<void> {
    const ended = this.ended.at(-1 - Math.floor(Math.random() * LATEST));
    const made = Math.random() < 0.8 ? ended?.made : this.#live.at(-1);
    if (made === undefined) {
      await sleep(1);
      return;
    }
    const askedAtMs = performance.now();
    const wasKnown = known.has(made.sessionId);
    const { outcome } = await store.sessions.validate(validationOf(made));
    const atMs = performance.now();
    this.answeredAtMs.push(atMs);
    if (outcome === "valid" && made === ended?.made) this.wrong.push({ askedAtMs, atMs, wasKnown });
  }
}

/** Calls again and again. A call that fails promised nothing. */
async function repeat(isOn: () => boolean, call: () => Promise<void>): Promise<void> {
  while (isOn()) await call().catch(() => sleep(5));
}
