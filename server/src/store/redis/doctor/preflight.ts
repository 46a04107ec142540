import type { Log } from "../../../base/log.ts";
import { StateReporter } from "../../../base/state-reporter.ts";
import { StoreUnavailableError } from "../../store-error.ts";
import { explainFailure, failureReason } from "../connection/failure-reason.ts";
import { notConnectedError } from "../connection/redis-error.ts";
import type { SentinelCensus } from "../connection/sentinel-census.ts";
import { type Finding, preventsStart, unknown } from "./finding.ts";
import { type InspectedNodes, inspectNodes } from "./inspect-nodes.ts";

/*
 * Runs the doctor's node checks for a running store. They run at startup, after each reconnect and
 * every minute, because settings can change while Redis runs.
 *
 * A setting that can lose revocations fails the preflight check. A temporary state does not: a
 * Redis replica, or a Redis that cannot write its append-only file, rejects writes by itself.
 *
 * An instance uses Redis only after one check has admitted it. If Redis is unreachable at startup,
 * that check comes later, so that starting before Redis does not bypass it. A failure
 * after the admission is only logged and counted.
 */

/** The interval between checks, in ms. One check costs Redis less than a millisecond. */
const RECHECK_MS = 60_000;

/**
 * The interval before the admission, and while too few Redis replicas follow, so that a fix takes
 * effect soon.
 */
const RECHECK_TEMPORARY_MS = 2_000;

/** The checks for temporary states, in which Redis itself rejects the writes that could be lost. */
const TRANSIENT_CHECKS: ReadonlySet<string> = new Set(["role", "disk"]);

/**
 * Redis is unsafely configured, so the authority refuses to start. The message lists the doctor's
 * findings.
 */
export class UnsafeRedisError extends Error {
  override readonly name = "UnsafeRedisError";

  constructor(findings: readonly Finding[], skippedChecks: readonly string[] = []) {
    super(
      [
        "Cannot start: this Redis is not safe for storing sessions",
        ...findings.map(({ check, detail }) => `  ${check}: ${detail}`),
        describeOverride(findings, skippedChecks),
      ].join("\n"),
    );
  }
}

/** The Redis to check, and the log for the findings. */
interface PreflightOptions extends InspectedNodes {
  readonly sentinels: { readonly census: SentinelCensus | undefined } | undefined;
  /** True if no finding prevents a start. */
  readonly dangerousRedis: boolean | undefined;
  readonly log: Log;
}

/** Checks that Redis is safely configured, and keeps the latest findings. */
export class Preflight {
  readonly #options: PreflightOptions;
  readonly #report: StateReporter;
  #findings: readonly Finding[] = [];
  #checking: Promise<void> | undefined;
  #dueAtMs = -Infinity;
  #isAdmitted: boolean;

  constructor(options: PreflightOptions) {
    this.#options = options;
    this.#isAdmitted = options.dangerousRedis === true;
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

  /** The failures that prevent this instance's start. */
  get blockers(): readonly Finding[] {
    return this.#isAdmitted ? [] : this.#findings.filter(preventsStart);
  }

  /** Rejects with a store error until a check has admitted this instance. */
  async requireAdmission(): Promise<void> {
    const attempt = "read the revocation log";
    if (!this.#isAdmitted) {
      if (this.#options.client.status !== "ready") throw notConnectedError(attempt);
      await (this.isDue ? this.check() : this.#checking);
    }
    if (this.#isAdmitted) return;
    const message = `Cannot ${attempt}: Redis has not passed the checks at startup`;
    throw new StoreUnavailableError(message, "no");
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
    const { clock, mode, sentinels, skippedChecks } = this.#options;
    // Set this before the check, so that an `expire` call during the check is not overwritten.
    this.#dueAtMs = clock.monotonicMs() + RECHECK_MS;
    const { findings, states, errors } = await inspectNodes({
      ...this.#options,
      knownReplicas: sentinels?.census?.knownReplicas,
      hasServed: this.#isAdmitted,
    });
    if (errors.length === 0 || !this.#isAdmitted) this.#findings = findings;
    const loading = findings.filter(({ cause }) => cause === "loading").length;
    // One unreachable or loading cluster node must not keep the others unused, and neither must a
    // server that lacks a command of the check. Any other error would also fail the calls.
    const isChecked = states.length > loading || failureReason(errors[0]) === "ERR";
    this.#isAdmitted ||= isChecked && this.blockers.length === 0;
    if (!this.#isAdmitted || findings.some(({ isTemporary }) => isTemporary === true)) {
      this.#dueAtMs = Math.min(this.#dueAtMs, clock.monotonicMs() + RECHECK_TEMPORARY_MS);
    }
    const { blockers } = this;
    const problem = describe(this.#findings, this.failures);
    if (blockers.length > 0) {
      const override = describeOverride(blockers, skippedChecks);
      this.#report.record(`${problem ?? ""}. This instance refuses to use it. ${override}`);
    } else if (errors.length > 0) {
      this.#recordError(errors[0]);
    } else {
      mode.recordPrimaries(states);
      this.#report.record(problem);
    }
  }

  #recordError(error: unknown): void {
    const reason = failureReason(error);
    if (reason !== "NOPERM") this.expire();
    // `AvailabilityLog` already logs a closed connection.
    if (reason === "CLOSED") return;
    this.#report.record(
      `Cannot check whether Redis is safe for storing sessions (${reason}): ${explainFailure(error)}`,
    );
  }
}

function describeOverride(findings: readonly Finding[], skipped: readonly string[] = []): string {
  const checks = new Set([...skipped, ...findings.map(({ check }) => check)]);
  return `To start anyway and accept the risk, set COATCHECK_REDIS_SKIP_CHECKS=${[...checks].join(",")}`;
}

/**
 * Summarizes in one line the failures, the overridden failures, the warnings that affect the bound or
 * can undo logouts, and whether any settings are unknown. Returns undefined if there is nothing to
 * report.
 */
function describe(findings: readonly Finding[], failures: readonly Finding[]): string | undefined {
  const risks = findings.filter(
    ({ check, level, isOverridden = false, isLogged = false }) =>
      isOverridden || isLogged || (level === "warn" && check === "replicas"),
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
