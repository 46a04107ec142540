import { type Clock, systemClock } from "../../base/clock.js";
import { randomBase62 } from "../../base/random.js";
import { sleep } from "../../base/sleep.js";
import { within } from "../../base/within.js";
import { PARTITION_COUNT } from "../../session/partition.js";
import type { Revision } from "../../session/revision.js";
import { NotificationListeners } from "../notification-listeners.js";
import type { PullResult, RevocationLog } from "../revocation-log.js";
import { reassertEvents } from "./failover/reassert-events.js";
import { recallEvents } from "./failover/recall-events.js";
import type { HistoryReport } from "./link/history-report.js";
import type { RedisConnections } from "./link/redis-connections.js";
import type { RedisLink } from "./link/redis-link.js";
import { type PullCommand, pullRevocations, type WitnessSearch } from "./pull-revocations.js";

/** The partition whose head names the deployment. */
const NAMING_PARTITION = 0;

/**
 * The waits of a replica for one that has followed the log, in ms. It answers within its pull
 * interval, if it lives; without one a replica that starts serves that much later.
 */
const WITNESS_WAITS_MS = [10, 20, 40, 80, 120, 130];

/** The longest wait of the connection for revocations for the other before it opens a partition, in ms. */
const CALLS_FIRST_MS = 200;

/** The revocations under way above which none brings a pull of its own: that is a storm. */
const NOTIFYING_MAX = 4;

/** The parts of the log. */
interface LogOptions {
  readonly connections: RedisConnections;
  /** The staleness bound that this replica grants, in ms. */
  readonly leaseMaxMs: number;
  readonly clock: Clock;
  /** Told what pulls find out about the history. */
  readonly report: HistoryReport;
  /** False where there are no notifications, and timers find new events. */
  readonly pubSub: boolean;
  /** In place of `CALLS_FIRST_MS`. */
  readonly callsFirstMs: number | undefined;
}

/**
 * The revocation log in Redis, one stream a partition, read by one script.
 *
 * Every pull also writes the staleness bound that this replica grants, so that it is in
 * the data before any client was promised it. And it keeps the deployment's name: after
 * a FLUSHALL it writes back the name under which everybody holds positions, unless a
 * replica that knew none was quicker.
 *
 * A replica that has not followed the log for L, because it starts or was cut off, cannot
 * tell if older data has taken its place: clients may be ahead of what it finds, and would
 * go on with a gap once the log has grown past them. So it looks for a replica that has
 * followed, and where none answers it opens a generation, from which every position is judged.
 *
 * Pulls go on whether or not anybody calls. So they look after the connection for calls as well: they
 * see if it serves, and open what is closed there.
 */
export class RedisLog implements RevocationLog {
  readonly #connections: RedisConnections;
  readonly #leaseMaxMs: number;
  readonly #clock: Clock;
  readonly #report: HistoryReport;
  readonly #pubSub: boolean;
  /** The instants at which calls were last seen to be served, by partition. */
  readonly #servedAtMs: number[];
  /** The partitions whose latest events were read when they were opened first. */
  readonly #recalled = new Set<number>();
  readonly #listeners = new NotificationListeners();
  #deploymentId = randomBase62(22);
  #isNamed = false;
  #revoking = 0;

  constructor({ connections, leaseMaxMs, clock, report, pubSub, callsFirstMs }: LogOptions) {
    this.#connections = connections;
    this.#leaseMaxMs = leaseMaxMs;
    this.#clock = clock;
    this.#report = report;
    this.#pubSub = pubSub;
    this.#servedAtMs = Array<number>(PARTITION_COUNT).fill(clock.monotonicMs());
    connections.calls.openWith(async (partition) => {
      await this.#pull(connections.calls, { partition, from: undefined, limit: 1 });
    });
    connections.revocations.openWith(async (partition) => {
      // A connection that broke may lead to a successor now, and this one still to the replaced
      // primary: a revocation there would be lost.
      const endsAtMs = systemClock.monotonicMs() + (callsFirstMs ?? CALLS_FIRST_MS);
      await within(endsAtMs, this.#callsAreOpen(partition, endsAtMs));
      await this.#pull(connections.revocations, { partition, from: undefined, limit: 1 });
    });
  }

  /** Tells for how long calls have not been served, for each partition, in ms. */
  unservedMs(): readonly number[] {
    const nowMs = this.#clock.monotonicMs();
    return this.#servedAtMs.map((servedAtMs, partition) =>
      this.#connections.calls.isServing(partition) ? 0 : nowMs - servedAtMs,
    );
  }

  /** Tells the name of the data as it was read last, also while its partition is away. */
  async deploymentId(): Promise<string> {
    if (!this.#isNamed) {
      await this.#connections.revocations.ready(NAMING_PARTITION);
    }
    return this.#deploymentId;
  }

  async pull(partition: number, from: Revision | undefined, limit: number): Promise<PullResult> {
    const { revocations } = this.#connections;
    await revocations.ready(partition);
    const result = await this.#pull(revocations, { partition, from, limit });
    this.#openForCalls(partition);
    this.#recall(partition);
    return result;
  }

  async pullHistory(
    partition: number,
    from: Revision | undefined,
    limit: number,
  ): Promise<PullResult> {
    const { calls } = this.#connections;
    await calls.ready(partition);
    return await this.#pull(calls, { partition, from, limit });
  }

  onNudge(listener: (partition: number) => void): () => void {
    return this.#listeners.add(listener);
  }

  /** Tells the listeners that a partition probably has new events. */
  notify(partition: number): void {
    this.#listeners.notify(partition);
  }

  /**
   * Runs a revocation and notifies listeners before its answer. The pull then follows it on the same
   * connection, and streams have the event when the caller has its OK. Not in a storm: Redis's
   * own notification causes a pull as well, and two for each revocation would slow it down.
   *
   * The events in the revocation's reply are not used: only a pull compares histories.
   */
  async withNotification<Result>(
    partition: number,
    revoke: () => Promise<Result>,
  ): Promise<Result> {
    this.#revoking += 1;
    try {
      const result = revoke();
      if (this.#pubSub && this.#revoking <= NOTIFYING_MAX) this.notify(partition);
      return await result;
    } finally {
      this.#revoking -= 1;
    }
  }

  /** Resolves once the connection for calls is up again, and was pulled there or refused. */
  async #callsAreOpen(partition: number, endsAtMs: number): Promise<void> {
    const { calls } = this.#connections;
    while (!calls.isConnected && systemClock.monotonicMs() < endsAtMs) await sleep(5);
    await calls.ready(partition).catch(() => undefined);
  }

  #openForCalls(partition: number): void {
    const { calls } = this.#connections;
    calls.ready(partition).then(
      () => {
        if (calls.isServing(partition)) this.#servedAtMs[partition] = this.#clock.monotonicMs();
      },
      () => undefined,
    );
  }

  /** Reads what was revoked before this replica came, once, while nobody waits for it. */
  #recall(partition: number): void {
    if (this.#recalled.has(partition)) return;
    this.#recalled.add(partition);
    recallEvents(this.#connections.calls, partition).catch(() => {
      this.#recalled.delete(partition);
    });
  }

  #remember({ head, events }: PullResult): void {
    const { knowledge } = this.#connections.revocations;
    for (const event of events) knowledge.events.remember(event);
    if (events.length > 0) knowledge.noteSource(head.partition, head.generation);
  }

  /** Pulls, once it is known whose history this is. */
  async #pull(
    link: RedisLink,
    place: Pick<PullCommand, "partition" | "from" | "limit">,
  ): Promise<PullResult> {
    const isNaming = place.partition === NAMING_PARTITION;
    // Also after a process stood still: its connection may have lived on.
    const isFollowed = link.knowledge.isFollowed(place.partition, this.#leaseMaxMs);
    let search: WitnessSearch | undefined = isFollowed ? undefined : { asked: 0, alone: false };
    for (let wait = 0; ; wait += 1) {
      const pulled = await pullRevocations(link, {
        partition: place.partition,
        from: place.from,
        limit: place.limit,
        leaseMaxMs: this.#leaseMaxMs,
        deploymentId: isNaming ? this.#deploymentId : undefined,
        search,
      });
      if (pulled.kind === "pulled") {
        this.#report.note(place.partition, pulled.found);
        if (isNaming) {
          this.#deploymentId = pulled.deploymentId;
          this.#isNamed = true;
        }
        if (link === this.#connections.revocations) this.#remember(pulled.result);
        if (link.knowledge.events.isHeldBy(pulled.result.head)) return pulled.result;
        // Nothing is read from a history that lacks what this replica remembers.
        this.#report.noteReassertion(await reassertEvents(link, place.partition));
        search = undefined;
        continue;
      }
      await new Promise<void>((resolve) => {
        systemClock.setTimer(WITNESS_WAITS_MS[wait] ?? 0, resolve);
      });
      search = { asked: pulled.asked, alone: wait + 1 >= WITNESS_WAITS_MS.length };
    }
  }
}
