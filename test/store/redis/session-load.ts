import { sleep } from "#server/base/clock.js";
import { mintSessionId } from "#server/session/token.js";
import { StoreUnavailableError } from "#server/store/store-error.js";

import { eventually } from "../../kit/time/eventually.js";
import { PARTITION, type SessionCredential, subjectOf, type World } from "../contract/world.js";

/** The pause after a call that failed, in ms: without a connection each fails at once. */
const PAUSE_MS = 5;

/** The sessions that live at a time. The one that ends is old enough to be in every replica of Redis. */
const LIVING = 30;

/** The sessions that the load goes back to, the latest ones. */
const ASKED_AGAIN = 50;

/** The options of a load. */
interface LoadOptions {
  /** The number of sessions that begin and end side by side. @default 4 */
  readonly workers?: number;
  /** The partition of all sessions. @default the world's */
  readonly partition?: number;
}

/**
 * Sessions that begin, get another token at a login and are revoked, and all the time questions
 * about what has ended. A call that the store cannot answer is left; whatever
 * it does answer has to be true.
 */
export class SessionLoad {
  /** Sessions whose revocation was answered. */
  readonly revoked: SessionCredential[] = [];
  /** Tokens that a login replaced, by an answer. */
  readonly replaced: SessionCredential[] = [];
  /** Sessions that were gone or ended before anybody ended them: a failover lost their latest change. */
  readonly lost: SessionCredential[] = [];
  /** The answers that are not true. */
  readonly violations: string[] = [];
  readonly #world: World;
  readonly #partition: number;
  readonly #work: Promise<unknown>;
  readonly #living: SessionCredential[] = [];
  #isOver = false;

  private constructor(world: World, { workers: count = 4, partition = PARTITION }: LoadOptions) {
    this.#world = world;
    this.#partition = partition;
    const workers = Array.from({ length: count }, async () => {
      await this.#repeat(async () => {
        await this.#begin();
        const oldest = this.#living.length > LIVING ? this.#living.shift() : undefined;
        if (oldest !== undefined) await this.#end(oldest);
      });
    });
    this.#work = Promise.all([
      ...workers,
      this.#repeat(async () => {
        await this.#askAgain();
      }),
      this.#repeat(async () => {
        // As an authority does all the time.
        await world.store.log.pull(partition, undefined, 1);
      }),
    ]);
  }

  static start(world: World, options: LoadOptions = {}): SessionLoad {
    return new SessionLoad(world, options);
  }

  /** Waits until so many more revocations were answered. */
  async revokeMore(count = 30): Promise<void> {
    const before = this.revoked.length;
    await eventually(() => this.revoked.length >= before + count);
  }

  /** The answers that all get now whose session or token has ended. */
  async endedOutcomes(): Promise<ReadonlySet<string>> {
    return await this.#answersFor([...this.revoked, ...this.replaced]);
  }

  /** The answers that all sessions get now that nobody has ended. */
  async liveOutcomes(): Promise<ReadonlySet<string>> {
    return await this.#answersFor(this.#living);
  }

  /** Ends it, once every call was answered. */
  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#work;
  }

  async #answersFor(tickets: readonly SessionCredential[]): Promise<ReadonlySet<string>> {
    const outcomes = tickets.map(
      async (ticket) => await eventually(async () => await this.#world.outcome(ticket)),
    );
    return new Set(await Promise.all(outcomes));
  }

  async #begin(): Promise<void> {
    const created = await this.#world.create({
      sessionId: mintSessionId(this.#partition),
      subject: subjectOf(this.#partition),
      policy: { maxSessionsPerSubject: 0 },
    });
    const successor = await this.#logIn(created);
    if (successor !== undefined) this.#living.push(successor);
  }

  async #end(session: SessionCredential): Promise<void> {
    const successor = await this.#logIn(session);
    const { kind } = await this.#world.revoke(session);
    if (kind !== "not-found") {
      this.revoked.push(successor ?? session);
      await this.#expectEnded(successor ?? session);
    }
    if (successor !== undefined && kind !== "revoked") this.lost.push(session);
  }

  /** Replaces the token, as a login does; undefined where the session is gone. */
  async #logIn(session: SessionCredential): Promise<SessionCredential | undefined> {
    const { sessionId } = session;
    const rotated = await this.#world.tryRotate(session, "login");
    if (rotated.kind !== "rotated") {
      this.lost.push(session);
      return undefined;
    }
    this.replaced.push(session);
    await this.#expectEnded(session);
    return { sessionId, tokenDigest: rotated.successorDigest };
  }

  async #askAgain(): Promise<void> {
    for (const ended of this.replaced.slice(-ASKED_AGAIN)) await this.#expectEnded(ended);
    await sleep(PAUSE_MS);
  }

  async #expectEnded(ticket: SessionCredential): Promise<void> {
    const outcome = await this.#world.outcome(ticket);
    if (outcome === "valid") this.violations.push(`${ticket.sessionId} is valid after its end`);
  }

  async #repeat(step: () => Promise<void>): Promise<void> {
    while (!this.#isOver) {
      try {
        await step();
      } catch (error) {
        if (!(error instanceof StoreUnavailableError)) this.violations.push(String(error));
        await sleep(PAUSE_MS);
      }
    }
  }
}
