import { setMaxListeners } from "node:events";
import { readFileSync } from "node:fs";

import { TouchMode, ValidateSessionRequest, ValidationOutcome } from "@coatcheck/proto";

import { sleep } from "../../base/clock.js";
import { call, type Connection } from "../common/connection.js";
import { CommandError, EXIT } from "../common/exit.js";
import { type GhzReport, runGhz } from "./ghz.js";
import {
  checkNoRepeats,
  checkOutcomes,
  checkStatuses,
  type Counts,
  hasOnlyRefusals,
  outcomeName,
  readCounts,
  sumCounts,
} from "./outcomes.js";
import { type Job, jobsOf, type LoadTarget } from "./seed-load.js";
import { withRetries } from "./sessions.js";

/** Enough tokens to notice data that has expired, is used up or belongs to another authority. */
const SAMPLE_TOKENS = 8;
const POLL_MS = 250;

interface RunOptions {
  /** Flags for each ghz process. */
  readonly flags?: readonly string[];
  /** Every authority instance behind the target. @default the target is a single instance */
  readonly instances?: readonly Connection[];
  /** True if other clients use the authority too. */
  readonly isShared?: boolean;
  /** True if refused calls are a result. Otherwise they invalidate any workload but `stepped`. */
  readonly allowsRefusals?: boolean;
  readonly stop?: AbortSignal;
  /** Receives the rise of the workload's counters while ghz runs. */
  readonly onProgress?: (rises: Counts) => void;
}

/** The result of one ghz process. */
export interface JobReport extends Job, GhzReport {
  /** The number of calls that ended with the expected status. */
  readonly succeeded: number;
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
  const reports = await running;
  const after = { ...(await withRetries(async () => await readCounts(instances))), watchers };

  for (const report of reports) {
    const { count, files, statuses, status = "OK", isOverload = false } = report;
    if (report.isSingleUse === true) checkNoRepeats(count, readTokens(files.data).length);
    const mayFail = isOverload || (allowsRefusals && hasOnlyRefusals(statuses, status));
    checkStatuses(report, status, mayFail);
  }
  const effects = reports.flatMap(({ effect, succeeded }) =>
    Object.entries(effect).map(([name, each]) => [name, each * succeeded] as const),
  );
  const hasFailures = reports.some(({ count, succeeded }) => succeeded < count);
  checkOutcomes({ before, after, expected: sumCounts(effects), hasFailures, isShared });
  return reports;
}

/** If one ghz process fails, it stops the others. None is running when it returns or throws. */
async function runJobs(jobs: Job[], { flags = [], stop }: RunOptions): Promise<JobReport[]> {
  const failure = new AbortController();
  const signal = AbortSignal.any([failure.signal, ...(stop === undefined ? [] : [stop])]);
  setMaxListeners(0, signal);
  const running = jobs.map(async (job) => {
    const report = await runGhz(job.files.config, [...flags, job.address], signal);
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
    const request = ValidateSessionRequest.create({ tenantId, token, touch: TouchMode.PEEK });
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
