import { type Clock, systemClock } from "../../../base/clock.js";
import { PARTITION_COUNT } from "../../../session/partition.js";
import { activeTraces, traceScript } from "../../../tracing/active-traces.js";
import type { AuditOrigin } from "../../commands/audit-origin.js";
import { StoreUnavailableError } from "../../store-error.js";
import type { CommandResult, MeterCommand } from "../../store-measure.js";
import type { Reply } from "../reply/reply.js";
import { ClusterMoves } from "./cluster-moves.js";
import { failureReason } from "./failure-reason.js";
import type { KeySpace } from "./keys.js";
import type { ConnectionState } from "./link-state.js";
import { Outstanding } from "./outstanding.js";
import type { PartitionKnowledge } from "./partition-knowledge.js";
import {
  HistoryChangedError,
  isChangeOfPrimary,
  isRefusal,
  isTriedAgain,
  notReady,
  replyCode,
  silent,
  toStoreError,
  withNothingApplied,
} from "./redis-error.js";
import { ReplicaProofs } from "./replica-proofs.js";
import { callScript, type ScriptCall, type ScriptClient, type ScriptName } from "./scripts.js";

/*
 * Runs the script calls of one connection to Redis; nothing else in the store waits for Redis.
 *
 * A partition is *closed* until a pull of it has succeeded on the present connection.
 * A new connection may lead to another primary, or to the same one restarted from an
 * older file. Until a pull has compared the replication id, and opened a generation
 * where it has to, an answer could say "valid, as of revision r" in a history in which
 * r never happened. After a break all partitions are closed again, on the other connection too;
 * after a refusal that only a replica or an emptied Redis gives, that one is. All calls that
 * wait for a partition share one pull. A call in an open partition costs one look at a list.
 *
 * Where Redis owes an answer for longer than a caller waits, new calls fail at once, and
 * nothing of them is sent: each would only add to what it has to do.
 *
 * Writes to the socket are held back to the end of the turn: one system call for all its
 * commands instead of one for each, which is worth more than anything else on the hot path.
 */

/** The most attempts to open a partition: a cluster that learns its slots breaks a few times. */
const OPEN_ATTEMPTS_MAX = 3;

/** The least time between two departures from a replaced primary, in ms. */
const DEPARTURE_INTERVAL_MS = 2_000;

/** The scripts that open a partition, and cannot wait for its opening. */
const OPENING: ReadonlySet<ScriptName> = new Set(["pull_revocations", "reassert_events"]);

/** Another way to an answer where Redis refused with a code; undefined: there is none. */
type OtherWay = (code: string) => Promise<Reply> | undefined;

/** The options of a link. */
export interface LinkOptions {
  readonly client: ScriptClient;
  readonly keys: KeySpace;
  readonly logRetention: number;
  /** True if appends tell the channel. */
  readonly pubSub: boolean;
  /** Measures each script, from sending it to its answer. */
  readonly meter: { readonly clock: Clock; readonly command: MeterCommand } | undefined;
  /** Entries kept in each stream of the audit trail. */
  readonly auditLength: number;
  readonly knowledge: PartitionKnowledge;
  /** Told how every script ended. */
  readonly state: ConnectionState;
  /** The time that a caller waits for an answer, in ms. */
  readonly waitMaxMs: number;
  /** Tells if a partition is open on the other connection. */
  readonly isOpenElsewhere: (partition: number) => boolean;
  /** Called when Redis denies a command to the user. */
  readonly onDenied: () => void;
}

/** A call of a script in a partition. */
export interface LinkCall extends ScriptCall {
  readonly partition: number;
  /** The attempt, for the error: "validate a token". */
  readonly attempt: string;
  /** The number of sessions that it is about. @default 1 */
  readonly weight?: number;
  /** True if it is split, not tried again, where a moving slot lacks some of its keys. @default false */
  readonly isShared?: boolean;
}

/** The way to Redis for every script. */
export class RedisLink {
  readonly keys: KeySpace;
  /** The first arguments of every script that uses the log. */
  readonly logArguments: readonly (string | number)[];
  /** Entries kept in each stream of the audit trail. */
  readonly auditLength: number;
  /** The time and the log of each partition, as answers told them. */
  readonly knowledge: PartitionKnowledge;
  readonly #client: ScriptClient;
  /** For each partition, how often it had been closed when a pull opened it here. */
  readonly #openedAfter: (number | undefined)[] = [];
  readonly #opening = new Map<number, Promise<void>>();
  #openPartition: ((partition: number) => Promise<void>) | undefined;
  readonly #meter: LinkOptions["meter"];
  readonly #state: ConnectionState;
  readonly #moves: ClusterMoves;
  readonly #outstanding: Outstanding;
  readonly #proofs: ReplicaProofs;
  readonly #onDenied: LinkOptions["onDenied"];
  readonly #isOpenElsewhere: LinkOptions["isOpenElsewhere"];
  #leftAtMs = -Infinity;
  #corked: { uncork(): void } | undefined;
  #breaks = 0;

  constructor(options: LinkOptions) {
    const { client, keys, logRetention, pubSub, waitMaxMs } = options;
    this.keys = keys;
    this.#client = client;
    this.#meter = options.meter;
    this.#state = options.state;
    this.#onDenied = options.onDenied;
    this.#isOpenElsewhere = options.isOpenElsewhere;
    this.#moves = new ClusterMoves({ client, clock: systemClock });
    this.#outstanding = new Outstanding({ clock: systemClock, waitMaxMs });
    this.#proofs = new ReplicaProofs({ client, keys, waitMaxMs });
    this.auditLength = options.auditLength;
    this.knowledge = options.knowledge;
    this.logArguments = [logRetention, pubSub ? keys.notificationChannel : ""];
    for (const event of ["close", "end", "refresh", "-node", "node error"]) {
      client.on(event, () => {
        this.#breaks += 1;
        this.#proofs.reset();
        for (let partition = 0; partition < PARTITION_COUNT; partition += 1) this.#close(partition);
      });
    }
  }

  /** The calls that are sent and not answered. */
  get outstanding(): Pick<Outstanding, "weight" | "takeLeastWaitMs"> {
    return this.#outstanding;
  }

  /** The number of times that the connection broke or changed hands. */
  get breaks(): number {
    return this.#breaks;
  }

  /** True if there is a connection. */
  get isConnected(): boolean {
    return this.#client.status === "ready";
  }

  /** Sets the function that opens a partition: a pull. */
  openWith(openPartition: (partition: number) => Promise<void>): void {
    this.#openPartition = openPartition;
  }

  /** Makes the part of a script's command that has it write an audit entry. */
  auditArgument(origin: AuditOrigin | undefined, reasonAdmin = ""): object {
    return origin === undefined
      ? {}
      : {
          audit: {
            method: origin.method,
            caller: origin.caller,
            origin: origin.origin,
            admin: reasonAdmin,
            max: this.auditLength,
          },
        };
  }

  /** True if a partition may be answered for without a pull first. */
  isOpen(partition: number): boolean {
    const opened = this.#openedAfter[partition];
    return opened !== undefined && opened === this.knowledge.closings(partition);
  }

  /** True if a call in the partition would be sent, and not wait for a pull or fail at once. */
  isServing(partition: number): boolean {
    return this.isConnected && this.isOpen(partition) && !this.#isSilent(partition);
  }

  /**
   * Runs a script in a partition that is open, and opens it first where it is not. Rejects with
   * an error of the store; where Redis refuses, `onRefusal` may have another way.
   */
  async run(name: ScriptName, call: LinkCall, onRefusal?: OtherWay): Promise<Reply> {
    if (activeTraces().length > 0) {
      return await traceScript(name, call, () => this.run(name, call, onRefusal));
    }
    for (let attempt = 1; ; attempt += 1) {
      // It may be closed again by the time that those who waited for it go on.
      while (!this.isOpen(call.partition)) await this.ready(call.partition);
      try {
        return await this.send(name, call, onRefusal);
      } catch (error) {
        if (!(error instanceof HistoryChangedError) || attempt === OPEN_ATTEMPTS_MAX) throw error;
      }
    }
  }

  /** Does the same also in a partition that is not open. What opens one goes this way. */
  async send(name: ScriptName, call: LinkCall, onRefusal?: OtherWay): Promise<Reply> {
    if (this.#client.status !== "ready") {
      this.#state.failed(name, call.partition, "CLOSED");
      throw notReady(call.attempt);
    }
    if (this.#isSilent(call.partition)) {
      this.#state.failed(name, call.partition, "TIMEOUT");
      throw silent(call.attempt);
    }
    const startedAtMs = this.#meter?.clock.monotonicMs() ?? 0;
    try {
      this.#cork();
      const reply = this.knowledge.open(call.partition, await this.#callUntilServed(name, call));
      if (!this.#proofs.hold(call.partition)) await this.#proofs.renew(call);
      this.#measure(name, "ok", startedAtMs);
      this.#state.answered(name, call.partition);
      return reply;
    } catch (error) {
      const code = replyCode(error);
      const reason = failureReason(error);
      this.#state.failed(name, call.partition, reason);
      if (reason === "NOPERM") this.#onDenied();
      this.#measure(name, isRefusal(code) ? "refused" : "unknown", startedAtMs);
      if (isChangeOfPrimary(code)) {
        this.#close(call.partition);
      }
      if (code === "DEPOSED" && this.#isOpenElsewhere(call.partition)) this.#leave();
      const otherWay = code === undefined ? undefined : onRefusal?.(code);
      if (otherWay !== undefined) return await otherWay;
      throw toStoreError(call.attempt, error);
    }
  }

  /** Calls a script, and again while a moving slot refuses it. */
  async #callUntilServed(name: ScriptName, call: LinkCall): Promise<Reply> {
    const endsAtMs = this.#moves.endsAtMs();
    for (;;) {
      // Made anew for each try: an answer may have told more meanwhile.
      const args = [...call.args, ...this.knowledge.arguments(call.partition)];
      const reply = callScript(this.#client, name, { keys: call.keys, args });
      try {
        return await this.#outstanding.watch(
          { queue: this.#queueOf(call.partition), weight: call.weight ?? 1 },
          reply,
        );
      } catch (error) {
        const code = replyCode(error);
        // Nobody waits for a late reply, but what it tells has happened.
        if (code === undefined) this.#learnLate(call.partition, reply).catch(() => undefined);
        if (!isTriedAgain(call, code) || !(await this.#moves.next(code, endsAtMs))) throw error;
        if (code === "MOVED") this.#close(call.partition);
        // The other node's history has to be compared first, whoever found out that the slot moved.
        if (!OPENING.has(name)) await this.ready(call.partition);
      }
    }
  }

  async #learnLate(partition: number, reply: Promise<Reply>): Promise<void> {
    this.knowledge.open(partition, await reply);
  }

  /** Waits until the partition is open. All who wait share one pull. */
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

  /** Pulls until no break came in between: a pull before a break proves nothing after it. */
  async #openNow(partition: number): Promise<void> {
    for (let attempt = 0; attempt < OPEN_ATTEMPTS_MAX; attempt += 1) {
      const breaks = this.#breaks;
      const closings = this.knowledge.closings(partition);
      await this.#openPartition?.(partition);
      if (breaks === this.#breaks && closings === this.knowledge.closings(partition)) {
        this.#openedAfter[partition] = closings;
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
   * Closes a partition that was open here, on every connection. One that was closed already was so for
   * all: a connection that fails again and again does not hold up the other.
   */
  #close(partition: number): void {
    if (this.isOpen(partition)) this.knowledge.close(partition);
  }

  /**
   * Connects anew. A primary that was cut off from its successor keeps its connections, while the
   * address leads to the successor, as the other connection shows. Slots of a cluster are looked up.
   */
  #leave(): void {
    const nowMs = systemClock.monotonicMs();
    if (this.#client.isCluster || nowMs - this.#leftAtMs < DEPARTURE_INTERVAL_MS) return;
    this.#leftAtMs = nowMs;
    this.#client.disconnect(true);
  }

  /** The queue that answers for a partition: of a cluster, one node may be silent alone. */
  #queueOf(partition: number): number {
    return this.#client.isCluster ? partition : 0;
  }

  #isSilent(partition: number): boolean {
    return this.#outstanding.isSilent(this.#queueOf(partition));
  }

  /** Writes what is held back. For a caller that is at the end of the turn already. */
  flush(): void {
    this.#corked?.uncork();
    this.#corked = undefined;
  }

  #cork(): void {
    // A cluster has a socket for each node, and chooses it later than here.
    if (this.#corked || this.#client.isCluster || !("stream" in this.#client)) return;
    this.#corked = this.#client.stream;
    this.#client.stream.cork();
    setImmediate(() => {
      this.flush();
    });
  }
}
