import { type Clock, sleep, type Timer } from "../base/clock.ts";
import { type FailureReason, retryAfterMsOf, SessionAuthorityError } from "../base/errors.ts";
import { wrongValue } from "../base/invalid-argument.ts";
import { systemRandomness } from "../base/random.ts";
import type { Session } from "../base/session.ts";
import { isPlainObject, stringMap } from "../options/option-validators.ts";
import { findSuccessor, type Sessions } from "./successor.ts";

type Secrets = ReadonlyMap<string, string>;
/** The secrets after a refresh, unless a login has brought its own tokens and dropped the lease. */
type Stored = Secrets | "new login";

interface AttemptContext {
  readonly sessions: Sessions;
  readonly sessionId: string;
  readonly refresh: (secrets: Secrets, session: Session) => Promise<unknown>;
  readonly leaseMs: number;
  readonly leaseKey: string;
  readonly clock: Clock;
}

interface Snapshot {
  readonly session: Session;
  /** The private attributes without the lease and its heartbeat. */
  readonly secrets: Secrets;
  /** `held <attempt id> <leaseMs>`, `done <attempt id>`, `failed <attempt id>` or empty. */
  readonly lease: string;
  readonly heartbeat: string;
}

const POLL_MS = 100;
const RENEWALS_PER_LEASE = 5;
/** The time limit of each phase: getting the lease, holding it, and storing the result. */
const PHASE_MAX_MS = 60_000;
/** The failed writes after which the holder stores its result without a version check. */
const CHECKED_WRITES_MAX = 3;
/** The failures that a retry cannot fix. */
const FINAL: ReadonlySet<FailureReason> = new Set([
  ...(["session-not-live", "session-not-found", "invalid-field", "closed"] as const),
  ...(["caller-not-allowed", "caller-unknown", "not-implemented"] as const),
]);

/**
 * One process's attempt to refresh a session, or to wait for the process that does.
 *
 * The lease is taken by compare-and-set. The heartbeat is a second attribute and needs no version
 * check, so unrelated updates cannot starve it and a former holder cannot overwrite the lease.
 * Neither holds a time: a waiter takes over once it has seen no heartbeat for the lease's duration,
 * during which the authority accepted its own writes.
 *
 * If a login replaces the session, the attempt continues in the successor. That has a copy of the
 * private attributes, and therefore of the lease, unless the login brought new ones.
 */
export class RefreshAttempt {
  readonly #context: AttemptContext;
  readonly #id = systemRandomness.requestId();
  readonly #held: string;
  readonly #heartbeatKey: string;
  #renewal: Timer | undefined;
  #sessionId: string;
  /** The search for a successor that the heartbeats and the poll share. */
  #search: Promise<string | undefined> | undefined;

  constructor(context: AttemptContext) {
    this.#context = context;
    this.#sessionId = context.sessionId;
    this.#held = `held ${this.#id} ${context.leaseMs}`;
    this.#heartbeatKey = `${context.leaseKey}/heartbeat`;
  }

  /** Reads the version first, so that a write with that version proves the secrets unchanged. */
  async read(options: { readonly signal?: AbortSignal } = {}): Promise<Snapshot> {
    const { sessions, leaseKey } = this.#context;
    const session = await sessions.get(this.#sessionId, options);
    if (session.state !== "active") throw failure("session-not-live", "the session has ended");
    const all = await sessions.getPrivate(session.sessionId, options);
    const [lease = "", heartbeat = ""] = [all.get(leaseKey), all.get(this.#heartbeatKey)];
    const secrets = [...all].filter(([key]) => key !== leaseKey && this.#isWritable(key));
    return { session, secrets: new Map(secrets), lease, heartbeat };
  }

  async run(first: Snapshot, isDue: (secrets: Secrets) => boolean): Promise<Secrets> {
    const { sessions, leaseKey, leaseMs, clock } = this.#context;
    let last: Snapshot | undefined;
    let silentMs = 0;
    const outcome = await this.#poll(async () => {
      const previous = last;
      // A failed read restarts the count, because the holder cannot renew during an outage either.
      last = undefined;
      const now = (last = await this.read());
      const [state, , holderMs] = now.lease.split(" ");
      const ended = now.lease === first.lease ? undefined : state;
      if (ended === "done" || !isDue(now.secrets)) return now.secrets;
      if (ended === "failed") return failure("internal", "the refresh failed in another process");
      const isSilent = now.lease === previous?.lease && now.heartbeat === previous.heartbeat;
      silentMs = isSilent ? silentMs + POLL_MS : 0;
      // This attempt finds its own lease if a response was lost, and then writes it again.
      const isHeldByOther = state === "held" && now.lease !== this.#held;
      const { sessionId, version: expectedVersion } = now.session;
      if (isHeldByOther && silentMs < Number(holderMs)) {
        const periodMs = Number(holderMs) / RENEWALS_PER_LEASE;
        if (silentMs < 2 * periodMs || silentMs % periodMs >= POLL_MS) return undefined;
        // Rewrites the overdue heartbeat unchanged. A refusal may have silenced the holder too.
        const setPrivate = { [this.#heartbeatKey]: now.heartbeat };
        await sessions
          .update(sessionId, { setPrivate, expectedVersion })
          .catch((error: unknown) => {
            if (reasonOf(error) !== "version-conflict") last = undefined;
          });
        return undefined;
      }
      const sentAtMs = clock.monotonicMs();
      const setPrivate = { [leaseKey]: this.#held, ...this.#heartbeat() };
      await sessions.update(sessionId, { setPrivate, expectedVersion });
      // After a pause, another process may have taken over.
      return clock.monotonicMs() - sentAtMs < leaseMs / 2 ? now : undefined;
    });
    if (outcome instanceof Error) throw outcome;
    if (!("lease" in outcome)) return outcome;
    this.#scheduleRenewal();
    const redeemed = within(this.#redeem(outcome), { clock, waitMs: PHASE_MAX_MS });
    const stored = await redeemed.finally(() => this.#renewal?.cancel());
    return stored === "new login" ? await this.run(first, isDue) : stored;
  }

  async #redeem(base: Snapshot): Promise<Stored> {
    const { refresh } = this.#context;
    try {
      const result = await refresh(new Map(base.secrets), base.session);
      if (!isPlainObject(result)) throw wrongValue("refresh", "to return a plain object", result);
      const given = Object.entries(result).filter(
        ([key, value]) => value !== undefined && this.#isWritable(key),
      );
      const strings = given.filter((pair): pair is [string, string] => typeof pair[1] === "string");
      const stored = await this.#finish("done", base, new Map(strings));
      // Checked last, so that one wrong value does not lose the new refresh token.
      stringMap(new Map(given), "result of refresh");
      return stored;
    } catch (thrown) {
      this.#renewal?.cancel();
      if (reasonOf(thrown) === "session-not-live") throw thrown;
      // If the release fails too, the lease expires.
      await Promise.allSettled([this.#finish("failed", base, new Map())]);
      throw thrown;
    }
  }

  /** Stores the changes and releases the lease in one write. Returns the resulting secrets. */
  async #finish(state: "done" | "failed", base: Snapshot, changes: Secrets): Promise<Stored> {
    const { sessions, leaseKey } = this.#context;
    let writes = 0;
    return await this.#poll(async () => {
      const { session, secrets, lease } = await this.read();
      if (lease === "" && session.sessionId !== base.session.sessionId) return "new login";
      const isHolder = lease === this.#held;
      // Only the holder can write without a version check, so renewals would starve anyone else.
      if (!isHolder) this.#renewal?.cancel();
      // A value that was stored during the refresh, as by a new login, is newer than the result.
      const newest = [...changes].filter(([key]) => secrets.get(key) === base.secrets.get(key));
      // A former holder may have the only usable token, but must not overwrite a newer one.
      if (!isHolder && (newest.length === 0 || newest.length < changes.size)) return secrets;
      writes += 1;
      await sessions.update(session.sessionId, {
        setPrivate: new Map([...newest, [leaseKey, `${state} ${this.#id}`]]),
        removePrivate: [this.#heartbeatKey],
        ...(!(isHolder && writes > CHECKED_WRITES_MAX) && { expectedVersion: session.version }),
        // Otherwise other caches would keep a version that fails every compare-and-set.
        invalidateCaches: "any-change",
      });
      return new Map([...secrets, ...newest]);
    });
  }

  /** Sends heartbeats until `#renewal` is cancelled. No write waits for an earlier one. */
  #scheduleRenewal(): void {
    const { sessions, leaseMs, clock } = this.#context;
    this.#renewal = clock.setTimer(leaseMs / RENEWALS_PER_LEASE, () => {
      this.#scheduleRenewal();
      const sessionId = this.#sessionId;
      sessions
        .update(sessionId, { setPrivate: this.#heartbeat() })
        .catch((error: unknown) => this.#moveOn(sessionId, error))
        .catch(() => undefined);
    });
  }

  /** Moves to the successor if `error` is due to a login that has replaced the session, or throws. */
  async #moveOn(sessionId: string, error: unknown): Promise<undefined> {
    const { sessions } = this.#context;
    if (reasonOf(error) !== "session-not-live") throw error;
    if (sessionId !== this.#sessionId) return;
    this.#search ??= findSuccessor(sessions, sessionId).finally(() => (this.#search = undefined));
    const successorId = await this.#search;
    if (successorId === undefined) throw error;
    this.#sessionId = successorId;
  }

  /** False for the authority's and the heartbeat's key. Writing one back could lose the new token. */
  #isWritable(key: string): boolean {
    return key !== "" && key !== this.#heartbeatKey;
  }

  #heartbeat(): Record<string, string> {
    return { [this.#heartbeatKey]: systemRandomness.requestId() };
  }

  /** Repeats `step` until it has a result, also after a version conflict or an outage. */
  async #poll<Result>(step: () => Promise<Result | undefined>): Promise<Result> {
    const { clock } = this.#context;
    const endsAtMs = clock.monotonicMs() + PHASE_MAX_MS;
    for (;;) {
      let delayMs = POLL_MS;
      try {
        const sessionId = this.#sessionId;
        const result = await step().catch((error: unknown) => this.#moveOn(sessionId, error));
        if (result !== undefined) return result;
      } catch (thrown) {
        const isTransient = thrown instanceof SessionAuthorityError && !FINAL.has(thrown.reason);
        if (!isTransient || clock.monotonicMs() >= endsAtMs) throw thrown;
        delayMs += retryAfterMsOf(thrown);
      }
      if (clock.monotonicMs() >= endsAtMs) throw timeout(PHASE_MAX_MS);
      await sleep(clock, delayMs, "keeps-alive");
    }
  }
}

/** Waits for `work` until `waitMs` passes or `signal` aborts. The work itself continues. */
export async function within<Result>(
  work: Promise<Result>,
  { clock, waitMs, signal }: { clock: Clock; waitMs: number; signal?: AbortSignal },
): Promise<Result> {
  return await new Promise((resolve, reject) => {
    function giveUp(error: Error): void {
      cleanUp();
      reject(error);
    }
    function onAbort(): void {
      giveUp(failure("cancelled", "the wait was cancelled by its AbortSignal"));
    }
    function cleanUp(): void {
      timer.cancel();
      signal?.removeEventListener("abort", onAbort);
    }
    const timer = clock.setTimer(waitMs, giveUp.bind(undefined, timeout(waitMs)), "keeps-alive");
    work.finally(cleanUp).then(resolve, reject);
    if (signal?.aborted === true) onAbort();
    else signal?.addEventListener("abort", onAbort);
  });
}

function reasonOf(error: unknown): FailureReason | undefined {
  return error instanceof SessionAuthorityError ? error.reason : undefined;
}

function timeout(waitMs: number): SessionAuthorityError {
  return failure("timeout", `the refresh did not finish within ${waitMs} ms`);
}

function failure(reason: FailureReason, cause: string): SessionAuthorityError {
  const message = `Cannot get the session's upstream tokens: ${cause}`;
  return new SessionAuthorityError({ reason, applied: "unknown", message });
}
