import { spawn } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";

import { ROOT } from "../../kit/process/child.ts";
import { onExit } from "../../kit/process/on-exit.ts";

/** Enough random schedules to kill each mutant that depends on them many times over. */
const SCHEDULES = "2000";

/** The timeout of a test, which may wait for an event that the mutant prevents. */
export const SHORT_TIMEOUT_MS = 10_000;

/** A run of tests in one copy of the tree. */
export interface Run {
  readonly tree: string;
  readonly tests: readonly string[];
  readonly redisUrl: string | undefined;
  readonly timeoutMs: number;
  /** More options of vitest. */
  readonly options: readonly string[];
}

interface Outcome {
  readonly passed: number;
  readonly failed: number;
  /** The titles of the failed tests, in the order of the files. */
  readonly titles: readonly string[];
  /** True if every failure was a timeout, which a busy machine can cause too. */
  readonly onlyTimedOut: boolean;
  readonly hasLoadError: boolean;
}

interface VitestReport {
  readonly testResults: readonly {
    readonly message: string;
    readonly assertionResults: readonly {
      readonly status: string;
      readonly title: string;
      readonly duration?: number;
      readonly failureMessages: readonly string[];
    }[];
  }[];
}

export async function runTests(run: Run): Promise<Outcome> {
  const reportFile = join(run.tree, "report.json");
  rmSync(reportFile, { force: true });
  const stderr = await runVitest(run, reportFile);
  let report: VitestReport;
  try {
    report = JSON.parse(readFileSync(reportFile, "utf8")) as VitestReport;
  } catch {
    return {
      passed: 0,
      failed: 1,
      titles: [lastLine(stderr) ?? "the tests did not run"],
      onlyTimedOut: true,
      hasLoadError: false,
    };
  }
  const results = report.testResults.flatMap(({ assertionResults }) => assertionResults);
  const titles = results.filter(({ status }) => status === "failed").map(({ title }) => title);
  const passed = results.filter(({ status }) => status === "passed").length;
  // A file that cannot be loaded has a message and no results.
  const unloaded = report.testResults.filter(
    ({ assertionResults, message }) => assertionResults.length === 0 && message !== "",
  );
  const timedOut = results.filter(
    ({ duration = 0, failureMessages }) =>
      duration >= SHORT_TIMEOUT_MS &&
      failureMessages.some((text) => !text.startsWith("AssertionError")),
  );
  return {
    onlyTimedOut: timedOut.length > 0 && timedOut.length === titles.length,
    hasLoadError: unloaded.length > 0,
    passed,
    failed: titles.length + unloaded.length,
    titles: [...titles, ...unloaded.map(({ message }) => message)],
  };
}

/** Runs vitest in a tree to its end and returns what it wrote to stderr. */
async function runVitest(
  { tree, tests, redisUrl, timeoutMs, options }: Run,
  reportFile: string,
): Promise<string> {
  const vitest = join(ROOT, "node_modules/vitest/vitest.mjs");
  const child = spawn(
    process.execPath,
    [
      ...["--conditions=@coatcheck/source", vitest, "run", "--config", "test/vitest.config.ts"],
      ...["--reporter=json", `--outputFile=${reportFile}`, ...options, ...tests],
    ],
    {
      cwd: tree,
      env: {
        ...process.env,
        // The default seed: a mutant that only generated input kills must not survive by chance.
        COATCHECK_TEST_SEED: undefined,
        COATCHECK_TEST_SCALE: "ci",
        COATCHECK_TEST_REDIS_URL: redisUrl,
        COATCHECK_TEST_SCHEDULES: SCHEDULES,
      },
      stdio: ["ignore", "ignore", "pipe"],
      // A worker in an endless loop would outlive vitest, so the whole process group is killed.
      detached: true,
    },
  );
  function killGroup(): void {
    if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
  }
  const timer = setTimeout(killGroup, timeoutMs);
  const forget = onExit(killGroup);
  child.once("exit", () => {
    clearTimeout(timer);
    forget();
  });
  let stderr = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    stderr = (stderr + text).slice(-10_000);
  });
  return await new Promise((resolve, reject) => {
    child.once("error", reject);
    child.once("close", (_, signal) => {
      resolve(signal === null ? stderr : `no end within ${timeoutMs / 1000} s`);
    });
  });
}

function lastLine(text: string): string | undefined {
  return text.trim().split("\n").at(-1);
}
