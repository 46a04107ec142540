import { setMaxListeners } from "node:events";
import { readFileSync } from "node:fs";

import { TouchMode, ValidationOutcome } from "@coatcheck/proto";

import { sleep } from "../../base/clock.ts";
import { call, type Connection } from "../common/connection.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { planOf } from "./flags.ts";
import { type GhzReport, runGhz } from "./ghz.ts";
import {
  checkNoRepeats,
  checkOutcomes,
  checkStatuses,
  type Counts,
  hasOnlyRefusals,
  outcomeName,
  readCounts,
  sumCounts,
} from "./outcomes.ts";
import { type Job, jobsOf, type LoadTarget } from "./seed-load.ts";
import { withRetries } from "./sessions.ts";
import { BATCH_ITEMS } from "./workloads.ts";

/** Enough tokens to notice data that has expired, is used up or belongs to another authority. */
const SAMPLE_TOKENS = 8;
const POLL_MS = 250;
/** Enough connections to reach every instance behind a load balancer. */
const CONTROL_FLAGS = ["--concurrency=16", "--connections=16"];

interface RunOptions {
  /** Flags for each ghz process. */
  readonly flags?: readonly string[];
  /** Every authority instance behind the target. @default the target is a single instance */
  readonly instances?: readonly Connection[];
  /** True if other clients use the authority too. */
  readonly isShared?: boolean;
  /** True if refused calls are a result. Otherwise they invalidate any workload but `stepped`. */
  readonly allowsRefusals?: boolean;
  readonly hasHtml?: boolean;
  readonly stop?: AbortSignal;
  /** Receives the rise of the workload's counters while ghz runs. */
  readonly onProgress?: (rises: Counts) => void;
}

/** The result of one ghz process. */
export interface JobReport extends Job, GhzReport {
  /** The number of calls that ended with the expected status. */
  readonly succeeded: number;
  /** The items of successful batches that the authority could not validate. */
  readonly failedItems?: number;
}

/** Runs a seeded load and returns each job's report. Throws if the counters do not match. */
export async function runLoad(
  target: LoadTarget,
  load: string,
  options: RunOptions = {},
): Promise<JobReport[]> {
  const { instances = [target.connection], isShared = false, allowsRefusals = false } = options;
  const jobs = jobsOf(target, load);
  for (const path of jobs.map(({ files }) => files.data)) {
    options.stop?.throwIfAborted();
    await checkSample(target, path);
  }

  const before = await readCounts(instances);
  const running = runJobs(jobs, options);
  const counted = jobs.flatMap(({ effect }) => Object.keys(effect));
  // The authority reports only the streams that are open now, so use their peak as the count.
  let watchers = before["watchers"] ?? 0;
  const isPolling = counted.includes("watchers") || options.onProgress !== undefined;
  while (isPolling && (await Promise.race([running, sleep(POLL_MS)])) === undefined) {
    // An overloaded instance may refuse this call too.
    const now = await Promise.race([readCounts(instances).catch(() => undefined), running]);
    if (now === undefined || Array.isArray(now)) continue;
    if (counted.includes("watchers")) watchers = Math.max(watchers, now["watchers"] ?? 0);
    const rises = counted.map((name) => [name, (now[name] ?? 0) - (before[name] ?? 0)] as const);
    options.onProgress?.(Object.fromEntries(rises));
  }
  let reports = await running;
  const after: Counts = { ...(await withRetries(() => readCounts(instances))), watchers };

  for (const report of reports) {
    const { count, files, statuses, status = "OK", isOverload = false } = report;
    if (report.isSingleUse === true) checkNoRepeats(count, readTokens(files.data).length);
    const mayFail = isOverload || (allowsRefusals && hasOnlyRefusals(statuses, status));
    checkStatuses(report, status, mayFail);
  }
  // A batch has the status OK even if its items fail, and the authority does not count those.
  const missing =
    (effectOf(reports)["VALID"] ?? 0) - (after["VALID"] ?? 0) + (before["VALID"] ?? 0);
  if (
    load === "batch" &&
    allowsRefusals &&
    missing > 0 &&
    (await seesAllCalls(jobs, instances, options))
  ) {
    reports = withFailedItems(reports, missing);
  }
  const hasFailures = reports.some(({ count, succeeded }) => succeeded < count);
  checkOutcomes({ before, after, expected: effectOf(reports), hasFailures, isShared });
  return reports;
}

function effectOf(reports: readonly JobReport[]): Counts {
  return sumCounts(
    reports.flatMap(({ effect, succeeded, failedItems = 0 }) =>
      Object.entries(effect).map(([name, each]) => [name, each * succeeded - failedItems] as const),
    ),
  );
}

/** The counters are sums, so this divides the items in proportion to the successful calls. */
function withFailedItems(reports: JobReport[], items: number): JobReport[] {
  let calls = reports.reduce((sum, { succeeded }) => sum + succeeded, 0);
  let left = items;
  return reports.map((report) => {
    const failedItems = Math.round((left * report.succeeded) / Math.max(1, calls));
    [calls, left] = [calls - report.succeeded, left - failedItems];
    return { ...report, failedItems };
  });
}

/** A rejected token or an omitted `--instance` also leaves items uncounted, but does so in every run. */
async function seesAllCalls(
  jobs: Job[],
  instances: readonly Connection[],
  options: RunOptions,
): Promise<boolean> {
  const batches = jobs.map(({ files }) => Math.ceil(readTokens(files.data).length / BATCH_ITEMS));
  const flags = [...CONTROL_FLAGS, `--total=${Math.max(16, ...batches)}`];
  const control = withRetries(async () => {
    const { VALID: before = 0 } = await readCounts(instances);
    const reports = await runJobs(jobs, { ...options, flags });
    const { VALID: after = 0 } = await readCounts(instances);
    if (after - before >= (effectOf(reports)["VALID"] ?? 0) && after > before) return true;
    throw new CommandError(EXIT.unavailable, "The counters missed calls.");
  });
  return await control.catch(() => false);
}

/** If one ghz process fails, it stops the others. None is running when it returns or throws. */
async function runJobs(
  jobs: Job[],
  { flags = [], stop, hasHtml = false }: RunOptions,
): Promise<JobReport[]> {
  const failure = new AbortController();
  const signal = AbortSignal.any([failure.signal, ...(stop === undefined ? [] : [stop])]);
  setMaxListeners(0, signal);
  const running = jobs.map(async (job) => {
    const plan = planOf(job, flags);
    const ghzOptions = { stop: signal, limitMs: plan.limitMs, hasHtml };
    const report = await runGhz(job.files.config, [...plan.flags, job.address], ghzOptions);
    return { ...job, ...report, succeeded: report.statuses[job.status ?? "OK"] ?? 0 };
  });
  try {
    return await Promise.all(running);
  } finally {
    failure.abort();
    await Promise.allSettled(running);
  }
}

function readTokens(dataPath: string): string[] {
  return readFileSync(dataPath, "utf8").match(/(?<="token": ?")[^"]*/g) ?? [];
}

/**
 * Validates a few tokens first, because other clients' calls could hide bad tokens in the counters.
 */
async function checkSample({ connection, tenantId }: LoadTarget, dataPath: string): Promise<void> {
  const tokens = readTokens(dataPath);
  const stride = Math.ceil(tokens.length / SAMPLE_TOKENS);
  for (const token of tokens.filter((_token, index) => index % stride === 0)) {
    const request = { tenantId, token, touch: TouchMode.PEEK };
    const { outcome, superseded } = await withRetries(() =>
      call(connection, "validateSession", request),
    );
    if (outcome !== ValidationOutcome.VALID || superseded) {
      const state = superseded ? "rotated" : outcomeName(outcome);
      throw new CommandError(
        EXIT.failed,
        `A token in ${dataPath} cannot be used for the test (its state is ${state}), and ghz would not notice. The test needs unused sessions of this --target and --tenant that outlive it`,
      );
    }
  }
}
