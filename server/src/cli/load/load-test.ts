import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { systemClock } from "../../base/clock.ts";
import { describeFileError } from "../../base/files.ts";
import { randomBase62 } from "../../base/random.ts";
import { connect, type Connection } from "../common/connection.ts";
import { type ConnectionOptions, readServiceKey } from "../common/credentials.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { untilStopped } from "../common/long-running.ts";
import type { Printer } from "../common/print.ts";
import { checkFlagNames } from "./flags.ts";
import { requireGhz } from "./ghz.ts";
import { writeHtml } from "./html.ts";
import { readCounts } from "./outcomes.ts";
import { Progress } from "./progress.ts";
import { printReports } from "./report.ts";
import { type JobReport, runLoad } from "./run-load.ts";
import { addressesOf, checkFlags, type LoadTarget, seedLoad } from "./seed-load.ts";
import { checkRightToRevoke, revokeSessions } from "./sessions.ts";

export interface LoadTestFlags {
  readonly tenant: string;
  readonly subjects?: number;
  readonly instance: readonly string[];
  readonly shared?: boolean;
  readonly html?: string;
}

/** One run of `coatcheck load-test`. */
interface LoadTest extends Omit<LoadTarget, "folder"> {
  readonly workload: string;
  readonly subjects: number | undefined;
  readonly flags: readonly string[];
  readonly instances: readonly Connection[];
  readonly isShared: boolean;
  readonly hasHtml: boolean;
}

/** A run can have both results and errors, because its cleanup can fail. */
interface LoadTestResult {
  readonly reports: readonly JobReport[];
  readonly errors: readonly unknown[];
}

/** Runs `coatcheck load-test`. */
export async function loadTest(
  options: ConnectionOptions,
  settings: LoadTestFlags & { readonly workload: string; readonly flags: readonly string[] },
  print: Printer,
): Promise<void> {
  const { workload, flags, subjects, tenant: tenantId, shared: isShared = false } = settings;
  const { html } = settings;
  checkFlagNames(flags);
  requireGhz();
  if (html !== undefined) writeHtml(html, 0);
  // The key may come from a pipe, which can be read only once.
  const serviceKey = readServiceKey();
  const addresses = settings.instance.length > 0 ? settings.instance : addressesOf(options.target);
  const connection = connect(options, serviceKey);
  const instances = [...new Set(addresses)].map((target) =>
    connect({ ...options, target }, serviceKey),
  );
  const test = { options, connection, tenantId, workload, subjects, flags, instances, isShared };
  // A closed terminal or pipe must not prevent the cleanup.
  process.stderr.on("error", () => undefined);
  try {
    const { reports, errors } = await untilStopped(
      async (stop) => await runLoadTest({ ...test, hasHtml: html !== undefined }, stop),
      ["SIGINT", "SIGTERM", "SIGHUP"],
    );
    if (reports.length > 0) printReports(reports, print);
    if (html !== undefined)
      for (const [at, each] of reports.entries()) writeHtml(html, at, each.html);
    if (errors.length > 0) throw errors[0];
  } finally {
    for (const each of [connection, ...instances]) each.close();
  }
}

/** Creates sessions, runs ghz, and then revokes the sessions, also after a failure or a stop. */
async function runLoadTest(test: LoadTest, stop: AbortSignal): Promise<LoadTestResult> {
  // Find a bad flag, a wrong address or a missing role before there is anything to clean up.
  await withPrivateFolder(stop, (folder) => checkFlags({ ...test, folder }, test.workload, test));
  await readCounts(test.instances);
  await checkRightToRevoke(test);

  const progress = new Progress();
  const prefix = `load-test-${randomBase62(8)}-`;
  const subjects = new Set<string>();
  const errors: unknown[] = [];
  const reports = await withPrivateFolder(stop, async (folder) => {
    const target = { ...test, folder };
    await seedLoad(target, test.workload, {
      subjects: test.subjects,
      flags: test.flags,
      prefix,
      stop,
      onSubject: (subject, position, total) => {
        subjects.add(subject);
        progress.show("Creating sessions", `${position} of ${total}`);
      },
    });
    const startMs = systemClock.monotonicMs();
    return await runLoad(target, test.workload, {
      ...test,
      allowsRefusals: true,
      stop,
      onProgress: (rises) => {
        const seconds = Math.round((systemClock.monotonicMs() - startMs) / 1000);
        const counts = Object.entries(rises).map(([name, rise]) => `${rise} ${name.toLowerCase()}`);
        progress.show("Running ghz", `${seconds} s, ${counts.join(", ")}`);
      },
    });
  }).catch((error: unknown) => {
    errors.push(stop.aborted ? new CommandError(EXIT.failed, "Interrupted.") : error);
    return [];
  });

  try {
    const revoked = await revokeSessions(test, [...subjects], {
      onSubject: (_subject, position, total) => {
        progress.show("Cleaning up", `subject ${position} of ${total}`);
      },
    });
    progress.end(`Cleaned up: revoked ${revoked} test sessions.`);
  } catch (error) {
    progress.end(
      `The cleanup failed. Sessions of the subjects ${prefix}* in the tenant ${test.tenantId} remain until they expire.`,
    );
    errors.push(error);
  }
  return { reports, errors };
}

/** The files hold secrets, so a stop removes them at once: a second signal ends the process. */
async function withPrivateFolder<Result>(
  stop: AbortSignal,
  work: (folder: string) => Promise<Result>,
): Promise<Result> {
  let folder: string;
  try {
    folder = mkdtempSync(join(tmpdir(), "coatcheck-load-"));
  } catch (error) {
    throw new CommandError(EXIT.failed, `Cannot write to ${tmpdir()} ${describeFileError(error)}`);
  }
  function remove(): void {
    rmSync(folder, { recursive: true, force: true });
  }
  stop.addEventListener("abort", remove);
  return await work(folder).finally(remove);
}
