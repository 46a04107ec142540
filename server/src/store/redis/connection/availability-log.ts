import type { Clock } from "../../../base/clock.ts";
import type { Log } from "../../../base/log.ts";
import { type ReportedState, StateReporter } from "../../../base/state-reporter.ts";
import type { ScriptName } from "../scripts/script-loader.ts";
import { explainReason } from "./failure-reason.ts";
import { isRefusal } from "./redis-error.ts";

/*
 * Logs one line, with the reason, whenever Redis becomes unavailable or available again.
 *
 * There are two sources of information. A connection reports why it is down. A partition counts as
 * healthy on a connection once a pull (a read of the revocation log) has succeeded there. A pull
 * also writes, so it fails on a read-only Redis replica or a full disk. Other scripts can fail
 * while pulls succeed, for example because a command is denied or memory is full. Those failures
 * are tracked by script name until the script succeeds again.
 *
 * All connections lead to the same Redis, so a reason found on one applies to all. Redis counts as
 * available only if every connection is healthy.
 */

/** The script whose success shows that a partition is healthy. */
export const PULL: ScriptName = "pull_revocations";

/** Script errors that are not logged: a retry or a pull follows, or only routine calls are refused. */
const TRANSIENT_CODES = new Set(["CLOSED", "MOVED", "NOSCRIPT", "NOTPRIMARY", "RESERVED"]);

/** Call failures that may only be symptoms of a connection error, which is then logged instead. */
const SECONDARY_CODES = new Set(["CLOSED", "TIMEOUT", "UNKNOWN"]);

/** The connection errors of a node that may be running, but closes new connections. */
const REJECTED_CONNECTION_CODES = new Set(["MAXCLIENTS", "TLS_RESET"]);

/** How long such an error explains MOVED. Each redirect to the node repeats it while it lasts. */
const REJECTED_CONNECTION_MS = 10_000;

/** Unspecific connection errors, which never replace a more specific reason. */
const UNSPECIFIC_CODES = new Set(["CLOSED", "UNKNOWN"]);

/**
 * Errors that only mean that an open connection closed. The reconnect attempt gives a better
 * reason.
 */
const DISCONNECT_CODES = new Set(["ECONNRESET", "EPIPE"]);

/** Combines the state of all Redis connections and logs each change. */
export class AvailabilityLog {
  readonly #report: StateReporter;
  readonly #partitions: number;
  readonly #connections: ConnectionState[] = [];
  /** The reason why a connection is down, or undefined while all are up. */
  #downReason: string | undefined = "CLOSED";
  /** The last error reason that any connection reported. */
  #cause = "CLOSED";
  #causeAtMs = 0;
  readonly #clock: Clock;

  constructor(clock: Clock, log: Log, partitions: number) {
    this.#clock = clock;
    this.#partitions = partitions;
    this.#report = new StateReporter(clock, (state) => {
      logState(log, state);
    });
  }

  /** Adds a connection, which starts as down with no partition read. */
  addConnection(): ConnectionState {
    const connection = new ConnectionState(this, this.#partitions);
    this.#connections.push(connection);
    return connection;
  }

  /** Stops logging, so that the store's own shutdown is not reported as an outage. */
  stop(): void {
    this.#report.stop();
  }

  /** Records a connection error as the reason for the current or the next disconnect. */
  connectionFailed(reason: string): void {
    if (reason === "CLOSED" || (UNSPECIFIC_CODES.has(reason) && this.#cause !== "CLOSED")) {
      return;
    }
    this.#cause = reason;
    this.#causeAtMs = this.#clock.monotonicMs();
    if (this.#downReason !== undefined) {
      this.#downReason = reason;
      this.report();
    }
  }

  /** Records that a connection went down, and returns the monotonic time. */
  connectionDown(): number {
    // The driver disconnects without an error from a primary that has become a Redis replica, so
    // keep the previous reason.
    const before = this.#downReason ?? this.#reasons() ?? "CLOSED";
    this.#downReason = this.#cause === "CLOSED" ? before : this.#cause;
    return this.#clock.monotonicMs();
  }

  /** Notes that a connection came up. */
  connectionUp(): void {
    if (this.#connections.every(({ isDown }) => !isDown)) {
      this.#downReason = undefined;
      this.#cause = "CLOSED";
    }
  }

  /** Returns the connection error behind a call's failure if one is known, otherwise `reason`. */
  causeOf(reason: string): string {
    // Without a connection to a slot's node, the driver asks another node, which replies MOVED.
    if (reason === "MOVED" && REJECTED_CONNECTION_CODES.has(this.#cause)) {
      const ageMs = this.#clock.monotonicMs() - this.#causeAtMs;
      return ageMs < REJECTED_CONNECTION_MS ? this.#cause : reason;
    }
    return SECONDARY_CODES.has(reason) && this.#cause !== "CLOSED" ? this.#cause : reason;
  }

  /** True if a connection is down for an unknown reason, which the reconnect attempt may reveal. */
  get isDownWithoutReason(): boolean {
    return this.#downReason === "CLOSED";
  }

  /** Logs the state if it has changed. */
  report(): void {
    const problem = this.#downReason ?? this.#reasons();
    const disconnectedAtMs = this.#takeDisconnect();
    if (problem !== undefined || disconnectedAtMs !== undefined) {
      this.#report.record(problem ?? "CLOSED", disconnectedAtMs);
    }
    if (problem === undefined && this.#connections.every((each) => each.hasReadAllPartitions)) {
      this.#cause = "CLOSED";
      this.#report.record(undefined);
    }
  }

  /** Returns and clears the time of the earliest disconnect that has not been logged, if any. */
  #takeDisconnect(): number | undefined {
    const instants = this.#connections.flatMap(({ disconnectedAtMs }) => disconnectedAtMs ?? []);
    for (const connection of this.#connections) connection.disconnectedAtMs = undefined;
    return instants.length === 0 ? undefined : Math.min(...instants);
  }

  #reasons(): string | undefined {
    const reasons = new Set(this.#connections.flatMap(({ problems }) => [...problems.values()]));
    return reasons.size === 0 ? undefined : [...reasons].sort().join(", ");
  }
}

/** The state of one connection and of the scripts that ran on it. */
export class ConnectionState {
  isDown = true;
  /**
   * The time of a disconnect without a known reason. It is logged after the next connection
   * attempt.
   */
  disconnectedAtMs: number | undefined;
  /**
   * The reason for each current failure, keyed by partition number for pulls and by name for other
   * scripts.
   */
  readonly problems = new Map<number | string, string>();
  readonly #state: AvailabilityLog;
  readonly #partitions: readonly number[];
  /** The partitions that no pull has read since the connection came up. */
  readonly #unreadPartitions: Set<number>;

  constructor(state: AvailabilityLog, partitions: number) {
    this.#state = state;
    this.#partitions = Array.from({ length: partitions }, (_, partition) => partition);
    this.#unreadPartitions = new Set(this.#partitions);
  }

  /** True if every partition has been read since the connection came up. */
  get hasReadAllPartitions(): boolean {
    return this.#unreadPartitions.size === 0;
  }

  /** Notes an error of the connection. */
  connectionFailed(reason: string): void {
    if (!this.isDown && DISCONNECT_CODES.has(reason)) return;
    this.#state.connectionFailed(reason);
  }

  /** Records that the connection has closed. */
  down(): void {
    const atMs = this.#state.connectionDown();
    this.isDown = true;
    this.problems.clear();
    for (const partition of this.#partitions) this.#unreadPartitions.add(partition);
    // If the reason is unknown, delay the log line: the reconnect attempt will either reveal it or
    // succeed.
    if (this.#state.isDownWithoutReason && this.disconnectedAtMs === undefined)
      this.disconnectedAtMs = atMs;
    else this.#state.report();
  }

  /** Records that the connection is up. It counts as healthy once every partition has been read. */
  up(): void {
    this.isDown = false;
    this.#state.connectionUp();
  }

  recordSuccess(script: ScriptName, partition: number): void {
    const key = script === PULL ? partition : script;
    const wasUnread = script === PULL && this.#unreadPartitions.delete(partition);
    const hadProblem = this.problems.size > 0 && this.problems.delete(key);
    // A success here does not change the overall state while another connection is down.
    if ((wasUnread || hadProblem) && !this.#state.isDownWithoutReason) this.#state.report();
  }

  recordFailure(script: ScriptName, partition: number, reason: string): void {
    if (script !== PULL && (TRANSIENT_CODES.has(reason) || !isRefusal(reason))) {
      return;
    }
    const known = this.#state.causeOf(reason);
    if (known === "CLOSED") {
      // The connection's error event or the reconnect attempt will supply the reason.
      this.#unreadPartitions.add(partition);
    } else if (!this.isDown) {
      this.problems.set(script === PULL ? partition : script, known);
      this.#state.report();
    }
  }
}

function logState(log: Log, { problem, problemMs, isRepeat, changesUntold }: ReportedState): void {
  const unlogged = changesUntold === 0 ? {} : { changesUntold };
  const forMs = Math.round(problemMs);
  if (problem === undefined) {
    log.info({ afterMs: forMs, ...unlogged }, "Redis is available for all partitions");
    return;
  }
  const meaning = problem.split(", ").map(explainReason).join("; ");
  log.warn(
    { reason: problem, forMs, ...unlogged },
    `Requests to Redis are ${isRepeat ? "still failing" : "failing"}: ${meaning}`,
  );
}
