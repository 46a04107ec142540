import type { Clock } from "../../../base/clock.js";
import type { Log } from "../../../base/log.js";
import { StateReport } from "../../../base/state-report.js";
import { failureReason, meaningOf } from "../link/failure-reason.js";
import type { ScriptClient } from "../link/scripts.js";
import { CONFIG_DENIED, type Finding, unreadable } from "./finding.js";
import { inspectNodes } from "./inspect-nodes.js";

/*
 * Looks at the Redis of a running store as the doctor does: at its start, with each new
 * connection, and every minute, as settings change while Redis runs.
 *
 * A setting that loses revocations fails the preflight check. A state that passes does not: a replica
 * answers nothing anyway, and a Redis that cannot write to its disk refuses changes itself.
 */

/** The time after which Redis is looked at again, in ms. One look costs it less than a millisecond. */
const RECHECK_MS = 60_000;

/** Findings of states that pass, in which Redis itself refuses what would be lost. */
const PASSING: ReadonlySet<string> = new Set(["role", "disk"]);

/** A Redis to which no session is to be trusted. The message has the doctor's sentences. */
export class UnsafeRedisError extends Error {
  override readonly name = "UnsafeRedisError";

  constructor(findings: readonly Finding[]) {
    super(
      [
        "Cannot start: this Redis is not safe for storing sessions",
        ...findings.map(({ check, detail }) => `  ${check}: ${detail}`),
        "To start anyway and accept the risk, set COATCHECK_DANGEROUS_REDIS=1",
      ].join("\n"),
    );
  }
}

/** The Redis to look at, and where to tell what is found. */
interface PreflightOptions {
  readonly client: ScriptClient;
  readonly clock: Clock;
  readonly log: Log;
}

/** Checks that Redis is safely configured, and keeps the latest findings. */
export class Preflight {
  readonly #options: PreflightOptions;
  readonly #report: StateReport;
  #findings: readonly Finding[] = [];
  #replacedForMs = Infinity;
  /** The most replicas that a primary was seen to have. */
  #replicas = 0;
  #checking: Promise<void> | undefined;
  #dueAtMs = -Infinity;

  constructor(options: PreflightOptions) {
    this.#options = options;
    // A setting may stay for years: it is told once, and the metric goes on.
    this.#report = new StateReport(options.clock, ({ trouble, isFirst, isRepeat }) => {
      if (isRepeat) return;
      if (trouble !== undefined) options.log.warn({}, trouble);
      else if (!isFirst)
        options.log.info({}, "Redis now passes the checks for storing sessions safely");
    });
  }

  /** Has the next look come soon: there may be other nodes than were seen. */
  expire(): void {
    this.#dueAtMs = -Infinity;
  }

  /** True if it is time for another look. */
  get isDue(): boolean {
    return this.#options.clock.monotonicMs() >= this.#dueAtMs;
  }

  /** The findings for which no session is to be trusted to this Redis; none where it is fit or not known. */
  get failures(): readonly Finding[] {
    return this.#findings.filter(({ check, level }) => level === "refuse" && !PASSING.has(check));
  }

  /**
   * The failures that prevent a start. Missing persistence does not: a restart then loses the
   * sessions together with their revocations, so it is only logged and counted.
   */
  get blockers(): readonly Finding[] {
    return this.failures.filter(({ check }) => check !== "persistence");
  }

  /** The time for which a primary may go on answering after it was replaced, in ms; Infinity: not known. */
  get replacedForMs(): number {
    return this.#replacedForMs;
  }

  /** Looks, and tells the log what has changed. One that cannot be looked at stays as it was seen. */
  async check(): Promise<void> {
    this.#checking ??= this.#checkNow().finally(() => {
      this.#checking = undefined;
    });
    await this.#checking;
  }

  /** Tells nothing from now on. */
  stop(): void {
    this.#report.stop();
  }

  async #checkNow(): Promise<void> {
    const { client, clock } = this.#options;
    // Set before, so that what expires it meanwhile is not lost.
    this.#dueAtMs = clock.monotonicMs() + RECHECK_MS;
    try {
      const { findings, replacedForMs, replicas } = await inspectNodes(
        client,
        clock,
        this.#replicas,
      );
      this.#findings = findings;
      this.#replacedForMs = replacedForMs;
      this.#replicas = replicas;
      this.#report.note(describe(this.#findings, this.failures));
    } catch (error) {
      const reason = failureReason(error);
      if (reason !== "NOPERM") this.expire();
      // A connection that broke has a line of its own.
      if (reason === "CLOSED") return;
      this.#report.note(
        `Cannot check whether Redis is safe for storing sessions (${reason}): ${meaningOf(reason)}`,
      );
    }
  }
}

/** Says what is not fine, in one line; undefined where nothing hurts. */
function describe(findings: readonly Finding[], failures: readonly Finding[]): string | undefined {
  const sentences = failures.map(({ check, detail }) => `${check}: ${detail}`);
  if (findings.some(({ detail }) => detail.includes(CONFIG_DENIED))) {
    sentences.push(unreadable("its settings"));
  }
  if (sentences.length === 0) {
    return undefined;
  }
  const opening = failures.length === 0 ? "Redis may not be safe" : "Redis is not safe";
  return `${opening} for storing sessions: ${sentences.join("; ")}`;
}
