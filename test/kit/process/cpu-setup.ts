// If COATCHECK_TEST_CPU_LOG names a file, each test file appends its CPU seconds and its path to it.
// They include the children that have ended, but not the shared Redis. It needs Linux.

import { appendFileSync, readFileSync } from "node:fs";
import { relative } from "node:path";

import { afterAll, expect } from "vitest";

const TICKS_PER_SECOND = 100;

const log = process.env["COATCHECK_TEST_CPU_LOG"];
if (log !== undefined) {
  const before = cpuSeconds();
  afterAll(() => {
    const path = relative(`${import.meta.dirname}/../..`, expect.getState().testPath ?? "");
    appendFileSync(log, `${(cpuSeconds() - before).toFixed(1).padStart(7)} s  ${path}\n`);
  });
}

/** Sums utime, stime, cutime and cstime of proc(5). */
function cpuSeconds(): number {
  const fields = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)?.split(" ") ?? [];
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / TICKS_PER_SECOND;
}
