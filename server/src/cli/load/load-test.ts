import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { systemClock } from "../../base/clock.js";
import { describeFileError } from "../../base/files.js";
import { randomBase62 } from "../../base/random.js";
import type { Connection } from "../common/connection.js";
import { CommandError, EXIT } from "../common/exit.js";
import { readCounts } from "./outcomes.js";
import { Progress } from "./progress.js";
import { type JobReport, runLoad } from "./run-load.js";
import { type LoadTarget, seedLoad } from "./seed-load.js";
import { checkRightToRevoke, revokeSessions } from "./sessions.js";

/** One run of `coatcheck load-test`. */
interface LoadTest extends Omit<LoadTarget, "folder"> {
  readonly workload: string;
  readonly subjects: number | undefined;
  readonly flags: readonly string[];
  readonly instances: readonly Connection[];
  readonly isShared: boolean;
}

/** A run can have both results and errors, because its cleanup can fail. */
interface LoadTestResult {
  readonly reports: readonly JobReport[];
  readonly errors: readonly unknown[];
}

/** Creates sessions, runs ghz, and then revokes the sessions, also after a failure or a stop. */
export async function runLoadTest(test: LoadTest, stop: AbortSignal): Promise<LoadTestResult> {
  // Find a wrong address or a missing role before there is anything to clean up.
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
