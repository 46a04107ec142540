import type { Clock } from "../../../base/clock.js";
import type { Log } from "../../../base/log.js";
import { StateReport, type ReportedState } from "../../../base/state-report.js";
import { meaningOf } from "./failure-reason.js";
import { isRefusal } from "./redis-error.js";
import type { ScriptName } from "./scripts.js";

/*
 * Tells the log what becomes of the way to Redis: one line with the reason for each change.
 *
 * Two things are known. A connection tells why it is down. And each partition is well on a
 * connection once a pull of it was answered there: a pull writes, so a read-only replica or a full
 * disk refuses it. Scripts that Redis refuses while pulls go on (a command that the user may
 * not run, no memory for new sessions) are remembered by their names until they run again.
 *
 * All connections lead to one Redis, so what one of them learns is the reason for all, and all is
 * well only where it is on each.
 */

/** The script that tells if a partition is well. */
const PULL: ScriptName = "pull_revocations";

/** Refusals of a script that tell nothing of the state: another step follows at once. */
const PASSING = new Set(["CLOSED", "MOVED", "NOSCRIPT", "NOTPRIMARY"]);

/** Reasons of a connection that the failure of a call alone does not name. */
const CONSEQUENCES = new Set(["CLOSED", "TIMEOUT", "UNKNOWN"]);

/** Reasons of a connection that never take the place of a better one. */
const VAGUE = new Set(["CLOSED", "NO_SENTINEL", "UNKNOWN"]);

/** Reasons of an open connection that say no more than its close. The next attempt tells more. */
const BREAKS = new Set(["ECONNRESET", "EPIPE"]);

/** The state of the way to Redis, as the log is told it. */
export class LinkState {
  readonly #report: StateReport;
  readonly #partitions: number;
  readonly #connections: ConnectionState[] = [];
  /** The reason for which a connection is down; undefined while all are up. */
  #downBy: string | undefined = "CLOSED";
  /** The last reason that a connection told. */
  #cause = "CLOSED";
  readonly #clock: Clock;

  constructor(clock: Clock, log: Log, partitions: number) {
    this.#clock = clock;
    this.#partitions = partitions;
    this.#report = new StateReport(clock, (state) => {
      logState(log, state);
    });
  }

  /** Adds a connection. It is down, and nothing has been read on it. */
  addConnection(): ConnectionState {
    const connection = new ConnectionState(this, this.#partitions);
    this.#connections.push(connection);
    return connection;
  }

  /** Tells nothing from now on: the store ends its connections itself. */
  stop(): void {
    this.#report.stop();
  }

  /** Notes an error of a connection: it is the reason where one is down, or goes down. */
  connectionFailed(reason: string): void {
    if (reason === "CLOSED" || (VAGUE.has(reason) && this.#cause !== "CLOSED")) {
      return;
    }
    this.#cause = reason;
    if (this.#downBy !== undefined) {
      this.#downBy = reason;
      this.note();
    }
  }

  /** Notes that a connection went down, and returns the instant. */
  connectionDown(): number {
    // The driver leaves a primary that has become a replica, and gives no reason for that.
    const before = this.#downBy ?? this.#reasons() ?? "CLOSED";
    this.#downBy = this.#cause === "CLOSED" ? before : this.#cause;
    return this.#clock.monotonicMs();
  }

  /** Notes that a connection came up. */
  connectionUp(): void {
    if (this.#connections.every(({ isDown }) => !isDown)) {
      this.#downBy = undefined;
      this.#cause = "CLOSED";
    }
  }

  /** Names a failure by its cause, where a connection told one. */
  causeOf(reason: string): string {
    return CONSEQUENCES.has(reason) && this.#cause !== "CLOSED" ? this.#cause : reason;
  }

  /** True if a connection is down, and nobody knows why yet: its next attempt tells. */
  get isDownWithoutReason(): boolean {
    return this.#downBy === "CLOSED";
  }

  /** Tells the log if the state is another than before. */
  note(): void {
    const trouble = this.#downBy ?? this.#reasons();
    const brokeAtMs = this.#takeBreak();
    if (trouble !== undefined || brokeAtMs !== undefined) {
      this.#report.note(trouble ?? "CLOSED", brokeAtMs);
    }
    if (trouble === undefined && this.#connections.every(({ isRead }) => isRead)) {
      this.#cause = "CLOSED";
      this.#report.note(undefined);
    }
  }

  /** Takes the instant of the first break that was not told yet; undefined where there is none. */
  #takeBreak(): number | undefined {
    const instants = this.#connections.flatMap(({ brokeAtMs }) => brokeAtMs ?? []);
    for (const connection of this.#connections) connection.brokeAtMs = undefined;
    return instants.length === 0 ? undefined : Math.min(...instants);
  }

  #reasons(): string | undefined {
    const reasons = new Set(this.#connections.flatMap(({ troubles }) => [...troubles.values()]));
    return reasons.size === 0 ? undefined : [...reasons].sort().join(", ");
  }
}

/** The state of one connection, and what became of the scripts on it. */
export class ConnectionState {
  isDown = true;
  /** The instant of a break that brought no reason. It is told once the next attempt has ended. */
  brokeAtMs: number | undefined;
  /** The reason of each thing that fails: a partition by its number, a script by its name. */
  readonly troubles = new Map<number | string, string>();
  readonly #state: LinkState;
  readonly #partitions: readonly number[];
  /** The partitions that no pull has read since the connection came up. */
  readonly #unread: Set<number>;

  constructor(state: LinkState, partitions: number) {
    this.#state = state;
    this.#partitions = Array.from({ length: partitions }, (_, partition) => partition);
    this.#unread = new Set(this.#partitions);
  }

  /** True if every partition has been read since the connection came up. */
  get isRead(): boolean {
    return this.#unread.size === 0;
  }

  /** Notes an error of the connection. */
  connectionFailed(reason: string): void {
    if (!this.isDown && BREAKS.has(reason)) return;
    this.#state.connectionFailed(reason);
  }

  /** Notes that there is no connection. */
  down(): void {
    const atMs = this.#state.connectionDown();
    this.isDown = true;
    this.troubles.clear();
    for (const partition of this.#partitions) this.#unread.add(partition);
    // The next attempt brings the reason, or an answer. Where it brings neither, there is none.
    if (this.#state.isDownWithoutReason && this.brokeAtMs === undefined) this.brokeAtMs = atMs;
    else this.#state.note();
  }

  /** Notes that the connection is up. All is well once every partition has been read. */
  up(): void {
    this.isDown = false;
    this.#state.connectionUp();
  }

  /** Notes that a script was answered in a partition. */
  answered(script: ScriptName, partition: number): void {
    const key = script === PULL ? partition : script;
    const wasUnread = script === PULL && this.#unread.delete(partition);
    const wasInTrouble = this.troubles.size > 0 && this.troubles.delete(key);
    // While another connection is down, an answer on this one says nothing new.
    if ((wasUnread || wasInTrouble) && !this.#state.isDownWithoutReason) this.#state.note();
  }

  /** Notes that a script failed in a partition. */
  failed(script: ScriptName, partition: number, reason: string): void {
    if (script !== PULL && (PASSING.has(reason) || !isRefusal(reason))) {
      return;
    }
    const known = this.#state.causeOf(reason);
    if (known === "CLOSED") {
      // The connection or its next attempt brings the reason.
      this.#unread.add(partition);
    } else if (!this.isDown) {
      this.troubles.set(script === PULL ? partition : script, known);
      this.#state.note();
    }
  }
}

function logState(log: Log, { trouble, troubledMs, isRepeat, changesUntold }: ReportedState): void {
  const unlogged = changesUntold === 0 ? {} : { changesUntold };
  const forMs = Math.round(troubledMs);
  if (trouble === undefined) {
    log.info({ afterMs: forMs, ...unlogged }, "Redis is available for all partitions");
    return;
  }
  const meaning = trouble.split(", ").map(meaningOf).join("; ");
  log.warn(
    { reason: trouble, forMs, ...unlogged },
    `Requests to Redis are ${isRepeat ? "still failing" : "failing"}: ${meaning}`,
  );
}
