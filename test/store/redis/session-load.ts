import { sleep } from "#server/base/clock.ts";
import { mintSessionId } from "#server/session/token.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";

import { eventually } from "../../kit/time/eventually.ts";
import { PARTITION, type SessionCredential, subjectOf, type World } from "../contract/world.ts";

/** The pause after a failed call, because calls fail at once without a connection. */
const PAUSE_MS = 5;

/** The number of live sessions. The oldest is old enough to be on every Redis replica. */
const LIVE_SESSIONS = 30;

/** The number of recently replaced tokens that the load validates again. */
const REVALIDATED = 50;

interface LoadOptions {
  /** The number of concurrent workers. @default 4 */
  readonly workers?: number;
  /** The partition of all sessions. @default the world's */
  readonly partition?: number;
}

/**
 * Continuously creates, rotates and revokes sessions, and validates the ended ones. A call may fail
 * because the store is unavailable, but every result must be correct.
 */
export class SessionLoad {
  /** Sessions whose revocation was acknowledged. */
  readonly revoked: SessionCredential[] = [];
  /** Tokens whose login rotation was acknowledged. */
  readonly replaced: SessionCredential[] = [];
  /**
   * Sessions that were unexpectedly missing or ended, because a failover lost their latest change.
   */
  readonly lost: SessionCredential[] = [];
  /** The incorrect results. */
  readonly violations: string[] = [];
  readonly #world: World;
  readonly #partition: number;
  readonly #work: Promise<unknown>;
  readonly #live: SessionCredential[] = [];
  #isStopped = false;

  private constructor(world: World, { workers: count = 4, partition = PARTITION }: LoadOptions) {
    this.#world = world;
    this.#partition = partition;
    const workers = Array.from({ length: count }, async () => {
      await this.#repeat(async () => {
        await this.#begin();
        const oldest = this.#live.length > LIVE_SESSIONS ? this.#live.shift() : undefined;
        if (oldest !== undefined) await this.#end(oldest);
      });
    });
    this.#work = Promise.all([
      ...workers,
      this.#repeat(async () => {
        await this.#revalidate();
      }),
      this.#repeat(async () => {
        // An authority pulls continuously.
        await world.store.log.pull(partition, undefined, 1);
      }),
    ]);
  }

  static start(world: World, options: LoadOptions = {}): SessionLoad {
    return new SessionLoad(world, options);
  }

  /** Waits until `count` more revocations are acknowledged. */
  async revokeMore(count = 30): Promise<void> {
    const before = this.revoked.length;
    await eventually(() => this.revoked.length >= before + count);
  }

  /** Returns the current outcomes of the revoked sessions and replaced tokens. */
  async endedOutcomes(): Promise<ReadonlySet<string>> {
    return await this.#outcomesOf([...this.revoked, ...this.replaced]);
  }

  /** Returns the current outcomes of the sessions that the load has not ended. */
  async liveOutcomes(): Promise<ReadonlySet<string>> {
    return await this.#outcomesOf(this.#live);
  }

  /** Stops the load, and waits for its outstanding calls. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#work;
  }

  async #outcomesOf(credentials: readonly SessionCredential[]): Promise<ReadonlySet<string>> {
    const outcomes = credentials.map(
      async (credential) => await eventually(async () => await this.#world.outcome(credential)),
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
    if (successor !== undefined) this.#live.push(successor);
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

  /** Rotates the token as a login does. Returns undefined if the session is gone. */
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

  async #revalidate(): Promise<void> {
    for (const ended of this.replaced.slice(-REVALIDATED)) await this.#expectEnded(ended);
    await sleep(PAUSE_MS);
  }

  async #expectEnded(credential: SessionCredential): Promise<void> {
    const outcome = await this.#world.outcome(credential);
    if (outcome === "valid") this.violations.push(`${credential.sessionId} is valid after its end`);
  }

  async #repeat(step: () => Promise<void>): Promise<void> {
    while (!this.#isStopped) {
      try {
        await step();
      } catch (error) {
        if (!(error instanceof StoreUnavailableError)) this.violations.push(String(error));
        await sleep(PAUSE_MS);
      }
    }
  }
}
