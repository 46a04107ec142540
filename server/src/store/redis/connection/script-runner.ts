import { type Clock, systemClock } from "../../../base/clock.ts";
import { PARTITION_COUNT } from "../../../session/partition.ts";
import { activeTraces, traceScript } from "../../../tracing/active-traces.ts";
import type { AuditOrigin } from "../../commands/common.ts";
import type { NotificationListener } from "../../revocation-log.ts";
import { StoreUnavailableError } from "../../store-error.ts";
import type { CommandMeter, CommandResult } from "../../store-metrics.ts";
import type { PartitionState } from "../failover/state/partition-state.ts";
import type { KeySpace } from "../scripts/keys.ts";
import type { Reply } from "../scripts/reply.ts";
import type { ScriptCall, ScriptClient, ScriptName } from "../scripts/script-loader.ts";
import { type ConnectionState, PULL } from "./availability-log.ts";
import { ClusterClient } from "./cluster-client.ts";
import { ClusterMoves } from "./cluster-moves.ts";
import { failureReason } from "./failure-reason.ts";
import { PendingCalls } from "./pending-calls.ts";
import { PrimaryProofs } from "./primary-proofs.ts";
import {
  HistoryChangedError,
  isChangeOfPrimary,
  isRefusal,
  isRetried,
  notConnectedError,
  replyCode,
  replyOverdueError,
  toStoreError,
  withNothingApplied,
} from "./redis-error.ts";
import type { TrustMode } from "./trust-mode.ts";

/*
 * Runs all script calls on one Redis connection.
 *
 * A partition is *closed* until a pull (a read of its revocation log) has succeeded on the current
 * connection. A new connection may lead to another primary, or to the same one restarted from an
 * older file. The pull compares Redis's replication id and starts a new generation if necessary.
 * Without it, a reply could say "valid as of revision r" although this Redis never had revision r.
 *
 * A disconnect closes all partitions, on the other connection too. In a cluster it closes those of
 * one node. An error that indicates a Redis replica or an emptied Redis closes only the affected
 * partition. All calls that wait for a partition share one pull. For an open partition, the check
 * is just an array lookup.
 *
 * While a reply is overdue, new calls fail immediately without being sent, because they would only
 * add to Redis's backlog.
 *
 * Socket writes are buffered until the end of the event loop turn, so that its commands share one
 * system call. This is the most valuable optimization on the hot path.
 */

/** The maximum number of attempts to open a partition. */
const OPEN_ATTEMPTS_MAX = 3;

/** The minimum time between two forced reconnects away from a replaced primary, in ms. */
const RECONNECT_INTERVAL_MS = 2_000;

/** The scripts that open a partition, and therefore must not wait for it to be open. */
const OPENING_SCRIPTS: ReadonlySet<ScriptName> = new Set([
  "pull_revocations",
  "reassert_events",
  "reassert_imports",
  "reassert_update",
  "track_journal",
  "vote_primary",
]);

/** Returns a fallback reply for a Redis error code, or undefined if there is no fallback. */
type Fallback = (code: string) => Promise<Reply> | undefined;

export interface ScriptRunnerOptions {
  readonly client: ScriptClient;
  readonly keys: KeySpace;
  readonly logRetention: number;
  /** Marks this instance's Pub/Sub notifications. If undefined, scripts publish none. */
  readonly senderTag: string | undefined;
  /** Records the latency of each script, from sending it to receiving the reply. */
  readonly meter: { readonly clock: Clock; readonly command: CommandMeter } | undefined;
  /** Entries kept in each stream of the audit trail. */
  readonly auditLength: number;
  readonly auditRetentionMs: number;
  readonly partitionState: PartitionState;
  readonly mode: TrustMode;
  /** Receives the outcome of every script, for logging. */
  readonly state: ConnectionState;
  /** The time that a caller waits for a reply, in ms. */
  readonly waitMaxMs: number;
  /** Returns true if the partition is open on the other connection. */
  readonly isOpenElsewhere: (partition: number) => boolean;
  /** Called when Redis denies a command to the user. */
  readonly onDenied: () => void;
}

export interface PartitionCall extends ScriptCall {
  readonly partition: number;
  /** The action for error messages, such as "validate a token". */
  readonly attempt: string;
  /** The number of sessions that the call handles. @default 1 */
  readonly weight?: number;
  /**
   * True for a batch, which its caller splits instead of retrying if a slot migration has moved
   * some of its keys. @default false
   */
  readonly isShared?: boolean;
}

/** Runs scripts on one Redis connection, and only in partitions whose log has been verified. */
export class ScriptRunner {
  readonly keys: KeySpace;
  /** The first arguments of every script that uses the log. */
  readonly logArguments: readonly (string | number)[];
  /** Entries kept in each stream of the audit trail. */
  readonly auditLength: number;
  readonly auditRetentionMs: number;
  /** The latest time and revision of each partition, as reported in Redis's replies. */
  readonly state: PartitionState;
  readonly mode: TrustMode;
  readonly #client: ScriptClient;
  /**
   * For each partition, the value of `state.partitionCloseCount` when a pull last opened it on this
   * connection.
   */
  readonly #openedAfter: (number | undefined)[] = [];
  readonly #opening = new Map<number, Promise<void>>();
  #openPartition: ((partition: number) => Promise<void>) | undefined;
  #gate: ((partition: number) => Promise<void> | undefined) | undefined;
  #onWritten: NotificationListener | undefined;
  readonly #meter: ScriptRunnerOptions["meter"];
  readonly #connectionState: ConnectionState;
  readonly #clusterMoves: ClusterMoves;
  readonly #outstanding: PendingCalls;
  /** Undefined for a durable service, which needs no proof. */
  readonly #proofs: PrimaryProofs | undefined;
  readonly #onDenied: ScriptRunnerOptions["onDenied"];
  readonly #isOpenElsewhere: ScriptRunnerOptions["isOpenElsewhere"];
  #reconnectedAtMs = -Infinity;
  #corked: { uncork(): void } | undefined;
  #scheduledFlush: NodeJS.Immediate | undefined;
  #disconnects = 0;
  /** For each partition, the number of the latest disconnect that affected it. */
  readonly #lastDisconnect = Array.from({ length: PARTITION_COUNT }, () => 0);

  constructor(options: ScriptRunnerOptions) {
    const { client, keys, logRetention, senderTag, waitMaxMs, mode } = options;
    this.keys = keys;
    this.#client = client;
    this.#meter = options.meter;
    this.#connectionState = options.state;
    this.#onDenied = options.onDenied;
    this.#isOpenElsewhere = options.isOpenElsewhere;
    this.#clusterMoves = new ClusterMoves({ client, clock: systemClock });
    this.#outstanding = new PendingCalls({ clock: systemClock, waitMaxMs });
    this.mode = mode;
    const method = mode.proof(this, { client, keys, timeoutMs: waitMaxMs });
    this.#proofs = method && new PrimaryProofs(method);
    this.auditLength = options.auditLength;
    this.auditRetentionMs = options.auditRetentionMs;
    this.state = options.partitionState;
    this.logArguments = [
      logRetention,
      senderTag === undefined ? "" : keys.notificationChannel + senderTag,
    ];
    for (const event of ["close", "end"]) {
      client.on(event, () => {
        this.#onDisconnect(this.#lastDisconnect.keys());
      });
    }
    if (client instanceof ClusterClient) client.onRerouted(this.#onDisconnect);
  }

  readonly #onDisconnect = (partitions: Iterable<number>): void => {
    this.#disconnects += 1;
    for (const partition of partitions) {
      this.#lastDisconnect[partition] = this.#disconnects;
      this.#proofs?.reset(partition);
      this.#close(partition);
    }
  };

  /** The calls that have been sent and have no reply yet. */
  get outstanding(): Pick<PendingCalls, "weight" | "takeMinLatencyMs"> {
    return this.#outstanding;
  }

  /** The number of disconnects and cluster topology changes on this connection. */
  get disconnects(): number {
    return this.#disconnects;
  }

  get isConnected(): boolean {
    return this.#client.status === "ready";
  }

  /** Sets the function that opens a partition by pulling its log. */
  setOpener(openPartition: (partition: number) => Promise<void>): void {
    this.#openPartition = openPartition;
  }

  /** Sets the function that can delay a call. It returns undefined if the call may run now. */
  setGate(gate: (partition: number) => Promise<void> | undefined): void {
    this.#gate = gate;
  }

  /** Sets the function that is called after a script has appended events. */
  setWriteListener(onWritten: NotificationListener): void {
    this.#onWritten = onWritten;
  }

  /** Returns the fields of a command that make a script write an audit entry. */
  auditArgument(origin: AuditOrigin | undefined, reasonAdmin = ""): object {
    return origin === undefined
      ? {}
      : {
          audit: {
            method: origin.method,
            caller: origin.caller,
            origin: origin.origin,
            admin: reasonAdmin === "" ? undefined : reasonAdmin,
            max: this.auditLength,
          },
          audit_retention: this.auditRetentionMs,
        };
  }

  /** True if calls in the partition can run without a pull first. */
  isOpen(partition: number): boolean {
    const opened = this.#openedAfter[partition];
    return opened !== undefined && opened === this.state.partitionCloseCount(partition);
  }

  /**
   * True if a call in the partition would be sent now, instead of waiting for a pull or failing
   * immediately.
   */
  isServing(partition: number): boolean {
    return this.isConnected && this.isOpen(partition) && !this.#hasOverdueReply(partition);
  }

  /**
   * Runs a script, after opening its partition if necessary. Rejects with a store error. If Redis
   * replies with an error, `onRefusal` may supply a fallback reply.
   */
  async run(name: ScriptName, call: PartitionCall, onRefusal?: Fallback): Promise<Reply> {
    if (activeTraces().length > 0) {
      return await traceScript(name, call, () => this.run(name, call, onRefusal));
    }
    const gateWait = this.#gate?.(call.partition);
    if (gateWait !== undefined) await gateWait;
    for (let attempt = 1; ; attempt += 1) {
      // Loop, because the partition may have been closed again before this call resumes.
      while (!this.isOpen(call.partition)) await this.ready(call.partition);
      try {
        return await this.send(name, call, onRefusal);
      } catch (error) {
        if (!(error instanceof HistoryChangedError) || attempt === OPEN_ATTEMPTS_MAX) throw error;
      }
    }
  }

  /**
   * Runs a script without waiting for its partition to be open, as the scripts that open it must.
   */
  async send(name: ScriptName, call: PartitionCall, onRefusal?: Fallback): Promise<Reply> {
    if (this.#client.status !== "ready") {
      this.#connectionState.recordFailure(name, call.partition, "CLOSED");
      throw notConnectedError(call.attempt);
    }
    if (this.#hasOverdueReply(call.partition)) {
      this.#connectionState.recordFailure(name, call.partition, "TIMEOUT");
      throw replyOverdueError(call.attempt);
    }
    const startedAtMs = this.#meter?.clock.monotonicMs() ?? 0;
    try {
      this.#cork();
      const envelope = await this.#callUntilServed(name, call);
      const { reply, events } = this.state.unwrapReply(call.partition, envelope);
      // Voters replay before they vote, so opening needs no vote until `confirmPull` (P-133).
      const isUnproven = this.mode.needsVotes && OPENING_SCRIPTS.has(name);
      if (!isUnproven && this.#proofs?.isProven(call.partition) === false)
        await this.#proofs.renew(call);
      this.#measure(name, "ok", startedAtMs);
      if (!isUnproven || name !== PULL) this.#connectionState.recordSuccess(name, call.partition);
      if (events === undefined) return reply;
      // A caller learns of an event only once the journal has it (F-23).
      if (!OPENING_SCRIPTS.has(name)) await this.state.waitForJournalFlush?.();
      // In a closed partition, only a pull can tell whether the events belong to the current log.
      this.#onWritten?.(
        call.partition,
        this.isOpen(call.partition) && !isUnproven ? events : undefined,
      );
      return reply;
    } catch (error) {
      const code = replyCode(error);
      this.#recordFailure(name, call, error);
      this.#measure(name, isRefusal(code) ? "refused" : "unknown", startedAtMs);
      if (isChangeOfPrimary(code)) {
        this.#close(call.partition);
      }
      if (code === "DEPOSED" && this.#isOpenElsewhere(call.partition)) this.#reconnect();
      const fallback = code === undefined ? undefined : onRefusal?.(code);
      if (fallback !== undefined) return await fallback;
      throw toStoreError(call.attempt, error);
    }
  }

  /**
   * Requires a majority for a pull whose reply has just arrived, if this instance relies on votes.
   * Without one it closes the partition, so that no further write is sent to this primary.
   */
  async confirmPull(partition: number): Promise<void> {
    if (!this.mode.needsVotes) return;
    try {
      if (this.#proofs?.isProven(partition) === false)
        await this.#proofs.renew({ partition, attempt: "read the revocation log" });
      this.#connectionState.recordSuccess(PULL, partition);
    } catch (error) {
      this.#connectionState.recordFailure(PULL, partition, failureReason(error));
      this.#close(partition);
      throw error;
    }
  }

  /** Records the error that one item of a batch raised, and returns it as a store error. */
  itemError(name: ScriptName, call: PartitionCall, message: string): Error {
    const error = Object.assign(new Error(message), { name: "ReplyError" });
    this.#recordFailure(name, call, error);
    return toStoreError(call.attempt, error);
  }

  #recordFailure(name: ScriptName, { partition }: PartitionCall, error: unknown): void {
    const reason = failureReason(error);
    this.#connectionState.recordFailure(name, partition, reason);
    if (reason === "NOPERM") this.#onDenied();
  }

  /** Calls a script, and retries it while its cluster slot is moving. */
  async #callUntilServed(name: ScriptName, call: PartitionCall): Promise<Reply> {
    const endsAtMs = this.#clusterMoves.endsAtMs();
    for (;;) {
      // Rebuild the arguments for each attempt, because other replies may have advanced the time or
      // revision.
      const args = [...call.args, ...this.state.scriptArguments(call.partition)];
      const { partition, keys } = call;
      const reply = this.mode.callScript(this.#client, name, { partition, keys, args });
      try {
        return await this.#outstanding.track(
          { queue: this.#queueOf(call.partition), weight: call.weight ?? 1 },
          reply,
        );
      } catch (error) {
        const code = replyCode(error);
        // The reply may still arrive after a timeout. Record its revision and events, although the
        // caller has given up.
        if (code === undefined) this.#recordLateReply(call.partition, reply).catch(() => undefined);
        if (!isRetried(call, code) || !(await this.#clusterMoves.next(code, endsAtMs))) throw error;
        if (code === "MOVED") this.#close(call.partition);
        // The log on the slot's new node must be verified first, even if another call detected the
        // move.
        if (!OPENING_SCRIPTS.has(name)) await this.ready(call.partition);
      }
    }
  }

  async #recordLateReply(partition: number, reply: Promise<Reply>): Promise<void> {
    if (this.state.unwrapReply(partition, await reply).events) this.#onWritten?.(partition);
  }

  /** Waits until the partition is open. Concurrent callers share one pull. */
  async ready(partition: number): Promise<void> {
    if (this.isOpen(partition)) return;
    const pending = this.#opening.get(partition);
    if (pending !== undefined) {
      await pending;
      return;
    }
    const opening = this.#openNow(partition)
      .catch((error: unknown) => {
        throw withNothingApplied(error);
      })
      .finally(() => {
        this.#opening.delete(partition);
      });
    this.#opening.set(partition, opening);
    await opening;
  }

  /**
   * Repeats the pull until one completes without a disconnect or closing, either of which would
   * invalidate its result.
   */
  async #openNow(partition: number): Promise<void> {
    for (let attempt = 0; attempt < OPEN_ATTEMPTS_MAX; attempt += 1) {
      const disconnect = this.#lastDisconnect[partition];
      const partitionCloseCount = this.state.partitionCloseCount(partition);
      await this.#openPartition?.(partition);
      if (
        disconnect === this.#lastDisconnect[partition] &&
        partitionCloseCount === this.state.partitionCloseCount(partition)
      ) {
        this.#openedAfter[partition] = partitionCloseCount;
        return;
      }
    }
    throw new StoreUnavailableError(
      `Cannot verify the revocation log of partition ${partition}: a disconnect or ` +
        `failover of Redis interrupted all ${OPEN_ATTEMPTS_MAX} attempts`,
      "no",
    );
  }

  #measure(name: ScriptName, result: CommandResult, startedAtMs: number): void {
    this.#meter?.command(name, result, this.#meter.clock.monotonicMs() - startedAtMs);
  }

  /**
   * Closes a partition on every connection, but only if it is open on this one. That way, a
   * connection that keeps failing does not repeatedly block the other.
   */
  #close(partition: number): void {
    if (this.isOpen(partition)) this.state.close(partition);
  }

  /**
   * Reconnects, to leave a replaced primary. Such a primary keeps its connections open, although
   * the other connection shows that the address now leads to its successor. A cluster client
   * refreshes its slot map instead.
   */
  #reconnect(): void {
    const nowMs = systemClock.monotonicMs();
    if (this.#client.isCluster || nowMs - this.#reconnectedAtMs < RECONNECT_INTERVAL_MS) return;
    this.#reconnectedAtMs = nowMs;
    this.#client.disconnect(true);
  }

  /**
   * Returns the reply queue of a partition. In a cluster each partition has its own, because a
   * single node can stall.
   */
  #queueOf(partition: number): number {
    return this.#client.isCluster ? partition : 0;
  }

  #hasOverdueReply(partition: number): boolean {
    return this.#outstanding.hasOverdueReply(this.#queueOf(partition));
  }

  /**
   * Flushes the buffered commands now. It is for callers that already run at the end of the event
   * loop turn.
   */
  flush(): void {
    // A leftover callback would cost another turn of the event loop.
    clearImmediate(this.#scheduledFlush);
    this.#corked?.uncork();
    this.#corked = undefined;
  }

  #cork(): void {
    // A cluster client has one socket per node and picks it later, so its writes are not buffered.
    if (this.#corked || this.#client.isCluster || !("stream" in this.#client)) return;
    this.#corked = this.#client.stream;
    this.#client.stream.cork();
    this.#scheduledFlush = setImmediate(() => {
      this.flush();
    });
  }
}
