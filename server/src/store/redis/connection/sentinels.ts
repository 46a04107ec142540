import { systemClock, waitWithDeadline } from "../../../base/clock.ts";
import type { Attempt } from "./connector.ts";
import { gather, shareNext } from "./epochs.ts";
import { explainReason } from "./failure-reason.ts";
import type { RedisCredentials } from "./login.ts";
import { type Choice, choosePrimary, isSameNode, type ReportedPrimary } from "./primary-choice.ts";
import type { Address, RedisTarget } from "./redis-url.ts";
import { type SentinelCensus, takeCensus } from "./sentinel-census.ts";
import { SentinelConnection, SentinelError, type SentinelOptions } from "./sentinel-connection.ts";
import { SentinelMembers } from "./sentinel-members.ts";
import { socketOpener } from "./socket.ts";

/*
 * Finds the primary through the Sentinels, and moves the connections after a failover.
 *
 * This replaces the driver's Sentinel support. The driver trusts a single Sentinel, cannot make a
 * login optional, never ends a failed lookup, and gives its Sentinel sockets no lasting error
 * listener. Its `failoverDetector` also reacts to the failover of any other primary that the
 * Sentinels watch, and needs SUBSCRIBE. Polling needs no further permission and cannot miss a
 * message.
 */

/** The pause between two polls, and the longest wait for a slow Sentinel in each, in ms. */
const POLL_MS = 250;

/** The interval at which a primary is checked while the Sentinels do not confirm it, in ms. */
const CHECK_MS = 1_000;

const KEEPING_PRIMARY =
  "A Sentinel names another Redis primary, but without a majority of the Sentinels in the Redis " +
  "URL. Coatcheck stays with the current primary, which still works. Check the Sentinels";

const GUESSING =
  "No majority of the Sentinels in the Redis URL agrees on a primary. Coatcheck uses the most " +
  "likely one, which may have outdated data. Check the Sentinels";

const OUTDATED =
  "The majority of the Sentinels keeps naming a Redis primary with a lower epoch than the previous " +
  "one. Coatcheck follows them, but that node may have outdated data. Check the Sentinels. If a " +
  "Redis operator program resets them, voters need COATCHECK_ALLOW_FAILBACK=1 to accept an old primary";

const UNCONFIRMED =
  "No Sentinel names a Redis primary. Coatcheck keeps using the last one while the voters vote " +
  "for it, but cannot follow a failover. Check the Sentinels";

export interface SentinelsOptions {
  readonly credentials: () => RedisCredentials;
  /** Resolves to false if a Redis node does not reply, or has become a Redis replica. */
  readonly isWorking: (address: Address) => Promise<boolean>;
  /** Called when a primary is used without the support of a majority, or despite a lower epoch. */
  readonly warn: (message: string) => void;
  /** Called when an election shows that such a primary was the wrong one. */
  readonly onCorrection: () => void;
}

/** A user of the Sentinels that outlives its connections. */
interface Follower {
  /** Ends the polling. */
  readonly signal: AbortSignal;
  /** True if the last primary stays in use while no Sentinel names one. Only votes make that safe. */
  readonly keepsPrimary: boolean;
  /** Called when connections can reach another primary. */
  readonly onMove: () => void;
}

/** The polling that runs while there is a follower, or any connection exists or is being made. */
interface Watch {
  readonly stop: AbortController;
  /** The attempts that depend on it, each with the function that settles its lookup. */
  readonly attempts: Map<Attempt, (outcome: Address | SentinelError) => void>;
  /** The result of the latest poll, if it has one. */
  outcome?: Address | SentinelError | undefined;
}

/** The Sentinels of a target. Connections that share this object all use the same primary. */
export class Sentinels {
  /** Undefined until every Sentinel in the URL has replied or failed. */
  census: SentinelCensus | undefined;
  readonly #members: SentinelMembers;
  readonly #connection: SentinelOptions;
  readonly #options: SentinelsOptions;
  #watch: Watch | undefined;
  #primary: ReportedPrimary | undefined;
  /**
   * Since when the Sentinels have preferred another node, and the primary has not been seen to
   * work.
   */
  #unconfirmedAtMs: number | undefined;
  /** How many primaries have been adopted after a wait since the last election. */
  #guesses = 0;
  #warning: string | undefined;
  #keepsPrimary = false;

  constructor(target: RedisTarget, options: SentinelsOptions) {
    this.#members = new SentinelMembers(target.hosts);
    this.#options = options;
    this.#connection = sentinelOptionsOf(target, options.credentials);
  }

  /**
   * Returns the address of the primary, and ends the attempt if the primary changes. Rejects with a
   * `SentinelError` if no Sentinel names a primary.
   */
  readonly follow = async (attempt: Attempt): Promise<Address> => {
    const watch = (this.#watch ??= this.#start());
    const outcome = await new Promise<Address | SentinelError>((resolve) => {
      watch.attempts.set(attempt, resolve);
      if (watch.outcome !== undefined) resolve(watch.outcome);
      attempt.signal.addEventListener("abort", () => {
        resolve(new SentinelError("CLOSED"));
        watch.attempts.delete(attempt);
        if (watch.attempts.size > 0) return;
        watch.stop.abort();
        this.#watch = undefined;
      });
    });
    if (outcome instanceof SentinelError) throw outcome;
    return outcome;
  };

  /** Keeps polling between connection attempts, so that a failover is noticed during their pause. */
  watch({ signal, keepsPrimary, onMove }: Follower): void {
    this.#keepsPrimary = keepsPrimary;
    this.follow({ signal, reconnect: onMove }).catch(ignore);
  }

  /** Returns the highest epoch, if a majority names the primary in use in that epoch. */
  readonly readEpoch = shareNext(async (): Promise<number | undefined> => {
    const primary = this.#primary;
    // New connections, because a poll in progress may have an older reply.
    const asked = this.#members.all.map(({ address }) => this.#connect(address));
    const votes = await gather(
      asked.map(async (sentinel) => {
        await sentinel.poll();
        if (sentinel.reportedPrimary === undefined) throw new SentinelError("NO_PRIMARY");
        return { address: sentinel.address, named: sentinel.reportedPrimary };
      }),
    );
    for (const sentinel of asked) sentinel.close();
    const epoch = Math.max(...votes.map(({ named }) => named.epoch).filter(Number.isFinite));
    const agreeing = votes.filter(
      ({ named }) =>
        named.epoch === epoch && isSameNode(named, primary) && isSameNode(named, this.#primary),
    );
    return 2 * this.#members.count(agreeing) > this.#members.size ? epoch : undefined;
  });

  #start(): Watch {
    const watch: Watch = { stop: new AbortController(), attempts: new Map() };
    this.#run(watch).catch(ignore);
    return watch;
  }

  async #run(watch: Watch): Promise<void> {
    const { signal } = watch.stop;
    const members = this.#members;
    const listed = members.listed.length;
    let polled: readonly SentinelConnection[] = [];
    signal.addEventListener("abort", () => {
      for (const sentinel of polled) sentinel.close();
    });
    let needsLearned = true;
    for (let delayMs = 0; await waitUnlessAborted(delayMs, signal); delayMs = POLL_MS) {
      const previous = polled;
      polled = (needsLearned ? members.all : members.listed).map(
        (one, at) =>
          (at < listed ? previous[at] : previous.find((each) => isSameNode(one, each))) ??
          this.#connect(one.address),
      );
      for (const sentinel of previous) if (!polled.includes(sentinel)) sentinel.close();
      const polls = Promise.all(polled.map((sentinel) => sentinel.poll()));
      await waitWithDeadline(systemClock.monotonicMs() + POLL_MS, polls.then(ignore));
      const votes = polled.flatMap((each) =>
        each.reportedPrimary ? { ...each.reportedPrimary, ...members.membership(each) } : [],
      );
      const choice = choosePrimary(votes, { listed, size: members.size }, this.#primary);
      // A single Sentinel may elect a primary, but it cannot tell which of the others are dead.
      const support = votes.filter((vote) => vote.isListed && isSameNode(vote, choice)).length;
      needsLearned = 2 * support <= Math.max(2, listed);
      // Without an election, every Sentinel gets the time to reply or to fail.
      const settled = polled.filter((each) => (each.reportedPrimary ?? each.failure) !== undefined);
      if (choice?.isElected !== true && settled.length < members.all.length) continue;

      const hasMoved = await this.#applyChoice(choice, signal);
      watch.outcome =
        choice === undefined
          ? this.#withoutChoice(failureOf(polled.slice(0, listed)))
          : this.#primary?.address;
      for (const [attempt, resolve] of watch.attempts) {
        if (hasMoved) attempt.reconnect(new SentinelError("FAILOVER"));
        if (watch.outcome !== undefined) resolve(watch.outcome);
      }
      this.#learn(polled, signal);
      const inUrl = polled.slice(0, listed);
      if (inUrl.every((each) => settled.includes(each))) this.#count(inUrl, polled);
    }
  }

  /** Retains the number of Redis replicas while no Sentinel reports it. */
  #count(listed: readonly SentinelConnection[], polled: readonly SentinelConnection[]): void {
    const census = takeCensus(listed, this.#agreeing(polled));
    this.census = { ...census, knownReplicas: census.knownReplicas ?? this.census?.knownReplicas };
  }

  /** Returns the outcome of a poll in which no Sentinel has named a primary (P-137). */
  #withoutChoice(failure: SentinelError): Address | SentinelError {
    if (!this.#keepsPrimary || this.#primary === undefined) return failure;
    this.#warn(`${UNCONFIRMED} (${failure.code}): ${explainReason(failure.code)}`);
    return this.#primary.address;
  }

  /** Adopts a choice if the rules allow it. Returns true if that replaces a primary. */
  async #applyChoice(choice: Choice | undefined, signal: AbortSignal): Promise<boolean> {
    if (signal.aborted) return false;
    const primary = this.#primary;
    if (choice === undefined || isSameNode(choice, primary)) {
      this.#unconfirmedAtMs = undefined;
      if (choice?.isElected === true) this.#adopt(choice, undefined);
      return false;
    }
    const nowMs = systemClock.monotonicMs();
    const unconfirmedMs = nowMs - (this.#unconfirmedAtMs ??= nowMs);
    if (!choice.isElected && primary !== undefined && unconfirmedMs >= CHECK_MS) {
      const isWorking = await this.#options.isWorking(primary.address);
      // The replies are too old to act on if the polling stopped in the meantime.
      signal.throwIfAborted();
      if (isWorking) {
        this.#unconfirmedAtMs = undefined;
        this.#warn(KEEPING_PRIMARY);
        return false;
      }
    }
    if (unconfirmedMs < choice.waitMs) return false;
    const warning = choice.isElected ? OUTDATED : GUESSING;
    this.#adopt(choice, choice.waitMs > 0 ? warning : undefined);
    return primary !== undefined;
  }

  #adopt(choice: Choice, warning: string | undefined): void {
    const isGuess = warning !== undefined;
    // An election can confirm only the latest guess.
    const confirmed = isSameNode(choice, this.#primary) ? 1 : 0;
    if (!isGuess && this.#guesses > confirmed) this.#options.onCorrection();
    this.#guesses = isGuess ? this.#guesses + 1 : 0;
    this.#primary = choice;
    this.#unconfirmedAtMs = undefined;
    this.#warn(warning);
  }

  /** Reports a warning once, for as long as it applies. */
  #warn(warning: string | undefined): void {
    if (warning !== undefined && warning !== this.#warning) this.#options.warn(warning);
    this.#warning = warning;
  }

  /** Learns as soon as a reply arrives, because the polling may stop before its next round. */
  #learn(polled: readonly SentinelConnection[], signal: AbortSignal): void {
    for (const sentinel of this.#agreeing(polled)) {
      sentinel.pollPeers().then(() => {
        // A stop fails the pending requests, which says nothing about the other Sentinels.
        if (!signal.aborted) this.#members.learn(this.#agreeing(polled));
      }, ignore);
    }
  }

  /** Omits an outdated Sentinel, because its list of the others may be outdated too. */
  #agreeing(polled: readonly SentinelConnection[]): readonly SentinelConnection[] {
    const primary = this.#primary;
    return polled.filter(
      ({ reportedPrimary: named }) =>
        named !== undefined && isSameNode(named, primary) && !(named.epoch < (primary?.epoch ?? 0)),
    );
  }

  #connect(address: Address): SentinelConnection {
    return new SentinelConnection(address, this.#connection);
  }
}

/**
 * Returns the error of a failed lookup. It prefers a Sentinel that replied to an unreachable one.
 */
function failureOf(listed: readonly SentinelConnection[]): SentinelError {
  const reason = listed.find(({ failure }) => failure !== "NO_SENTINEL")?.failure;
  return new SentinelError(reason ?? "NO_SENTINEL");
}

/** Returns the settings for connecting to a target's Sentinels. */
export function sentinelOptionsOf(
  target: RedisTarget,
  credentials: () => RedisCredentials,
): SentinelOptions {
  const { name = "", tls } = target;
  const open = socketOpener(target, credentials);
  return { name, tls, open, logins: () => loginsOf(target, credentials()) };
}

/** Returns the logins to try. Each of the user and the password defaults to that for Redis. */
function loginsOf(target: RedisTarget, credentials: RedisCredentials): (readonly string[])[] {
  const { sentinelUser } = credentials;
  const password = credentials.sentinelPassword ?? credentials.password ?? target.password;
  if (password === undefined) return [];
  const user = sentinelUser ?? target.username;
  return [
    ...(user === undefined ? [] : [[user, password]]),
    // A Sentinel with `requirepass` has only the default user.
    ...(sentinelUser === undefined ? [[password]] : []),
  ];
}

/** Waits, and returns false if the signal has aborted. */
async function waitUnlessAborted(delayMs: number, signal: AbortSignal): Promise<boolean> {
  if (delayMs > 0) await new Promise<void>((resolve) => systemClock.setTimer(delayMs, resolve));
  return !signal.aborted;
}

function ignore(): undefined {
  // Only a stopped watch rejects. A lookup reports the cause if all Sentinels fail.
}
