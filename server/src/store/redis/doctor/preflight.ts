import type { Log } from "../../../base/log.ts";
import { StateReporter } from "../../../base/state-reporter.ts";
import { explainFailure, failureReason } from "../connection/failure-reason.ts";
import { type Finding, unknown } from "./finding.ts";
import { type InspectedNodes, inspectNodes } from "./inspect-nodes.ts";

/*
 * Runs the doctor's node checks for a running store. They run at startup, after each reconnect and
 * every minute, because settings can change while Redis runs.
 *
 * A setting that can lose revocations fails the preflight check. A temporary state does not: a
 * Redis replica, or a Redis that cannot write its append-only file, rejects writes by itself.
 */

/** The interval between checks, in ms. One check costs Redis less than a millisecond. */
const RECHECK_MS = 60_000;

/** The interval while too few Redis replicas follow, so that the finding ends soon after that. */
const RECHECK_TEMPORARY_MS = 2_000;

/** The checks for temporary states, in which Redis itself rejects the writes that could be lost. */
const TRANSIENT_CHECKS: ReadonlySet<string> = new Set(["role", "disk"]);

/**
 * The failures that are only logged and counted. Without persistence, a restart loses the sessions
 * together with their revocations. Unexpected Redis replicas withdraw the bound or fail the calls.
 * Logouts work even if the memory in use is unknown.
 */
const NOT_BLOCKING: ReadonlySet<string> = new Set(["persistence", "replicas", "maxmemory"]);

/**
 * Redis is unsafely configured, so the authority refuses to start. The message lists the doctor's
 * findings.
 */
export class UnsafeRedisError extends Error {
  override readonly name = "UnsafeRedisError";

  constructor(findings: readonly Finding[], skippedChecks: readonly string[] = []) {
    const checks = new Set([...skippedChecks, ...findings.map(({ check }) => check)]);
    super(
      [
        "Cannot start: this Redis is not safe for storing sessions",
        ...findings.map(({ check, detail }) => `  ${check}: ${detail}`),
        `To start anyway and accept the risk, set COATCHECK_REDIS_SKIP_CHECKS=${[...checks].join(",")}`,
      ].join("\n"),
    );
  }
}

/** The Redis to check, and the log for the findings. */
interface PreflightOptions extends InspectedNodes {
  readonly log: Log;
}

/** Checks that Redis is safely configured, and keeps the latest findings. */
export class Preflight {
  readonly #options: PreflightOptions;
  readonly #report: StateReporter;
  #findings: readonly Finding[] = [];
  #checking: Promise<void> | undefined;
  #dueAtMs = -Infinity;

  constructor(options: PreflightOptions) {
    this.#options = options;
    // A setting can stay wrong for years, so log it only once. The metric keeps reporting it.
    this.#report = new StateReporter(options.clock, ({ problem, isFirst, isRepeat }) => {
      if (isRepeat) return;
      if (problem !== undefined) options.log.warn({}, problem);
      else if (!isFirst)
        options.log.info({}, "Redis now passes the checks for storing sessions safely");
    });
  }

  /** Makes the next check due now, for example because the cluster's nodes may have changed. */
  expire(): void {
    this.#dueAtMs = -Infinity;
  }

  /** True if the next check is due. */
  get isDue(): boolean {
    return this.#options.clock.monotonicMs() >= this.#dueAtMs;
  }

  /**
   * The findings that make this Redis unsafe for sessions. It is empty if Redis is safe or has not
   * been checked.
   */
  get failures(): readonly Finding[] {
    return this.#findings.filter(
      ({ check, level }) => level === "refuse" && !TRANSIENT_CHECKS.has(check),
    );
  }

  /** The failures that prevent a start. */
  get blockers(): readonly Finding[] {
    return this.failures.filter(({ check }) => !NOT_BLOCKING.has(check));
  }

  /**
   * Runs the checks and logs any change. If they cannot run, the previous findings stay in place.
   */
  async check(): Promise<void> {
    this.#checking ??= this.#checkNow().finally(() => {
      this.#checking = undefined;
    });
    await this.#checking;
  }

  stop(): void {
    this.#report.stop();
  }

  async #checkNow(): Promise<void> {
    const { clock } = this.#options;
    // Set this before the check, so that an `expire` call during the check is not overwritten.
    this.#dueAtMs = clock.monotonicMs() + RECHECK_MS;
    try {
      const { findings, states } = await inspectNodes(this.#options);
      this.#findings = findings;
      this.#options.mode.recordPrimaries(states);
      if (findings.some(({ isTemporary }) => isTemporary === true)) {
        this.#dueAtMs = Math.min(this.#dueAtMs, clock.monotonicMs() + RECHECK_TEMPORARY_MS);
      }
      this.#report.record(describe(this.#findings, this.failures));
    } catch (error) {
      const reason = failureReason(error);
      if (reason !== "NOPERM") this.expire();
      // `AvailabilityLog` already logs a closed connection.
      if (reason === "CLOSED") return;
      this.#report.record(
        `Cannot check whether Redis is safe for storing sessions (${reason}): ${explainFailure(error)}`,
      );
    }
  }
}

/**
 * Summarizes in one line the failures, the overridden failures, the warnings that affect the bound,
 * and whether any settings are unknown. Returns undefined if there is nothing to report.
 */
function describe(findings: readonly Finding[], failures: readonly Finding[]): string | undefined {
  const risks = findings.filter(
    ({ check, level, isOverridden = false }) =>
      isOverridden || (level === "warn" && check === "replicas"),
  );
  const sentences = [...failures, ...risks].map(({ check, detail }) => `${check}: ${detail}`);
  const causes = new Set(findings.map(({ cause }) => cause));
  if (causes.has("config-denied") || causes.has("config-withheld")) {
    sentences.push(unknown("part of its configuration", causes.has("config-denied")));
  }
  if (sentences.length === 0) {
    return undefined;
  }
  const prefix = failures.length === 0 ? "Redis may not be safe" : "Redis is not safe";
  return `${prefix} for storing sessions: ${sentences.join("; ")}`;
}
