import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";

import type { Reporter, TestRunEndReason, TestSpecification } from "vitest/node";

import { ROOT } from "../../fixtures/child.js";

const NOTE = `${ROOT}node_modules/.vite/all-tests-seconds`;

/**
 * The time that a run of all tests takes. Before one it tells how long the last took on this
 * machine, and after it how long it was; other runs are short, and get nothing.
 */
export class RunTime implements Reporter {
  readonly #projects: number;
  #startedAtMs: number | undefined;

  /** Takes the number of projects that a run of all tests has. */
  constructor(projects: number) {
    this.#projects = projects;
  }

  onTestRunStart(files: readonly TestSpecification[]): void {
    if (new Set(files.map(({ project }) => project.name)).size < this.#projects) return;
    this.#startedAtMs = performance.now();
    process.stdout.write(
      `All tests ${lastTime()}. Those that need no Redis: npm run test:quick\n\n`,
    );
  }

  onTestRunEnd(_files: unknown, _errors: unknown, reason: TestRunEndReason): void {
    if (this.#startedAtMs === undefined || reason === "interrupted") return;
    const seconds = Math.round((performance.now() - this.#startedAtMs) / 1000);
    process.stdout.write(`\nAll tests took ${inMinutes(seconds)}.\n`);
    mkdirSync(dirname(NOTE), { recursive: true });
    writeFileSync(NOTE, String(seconds));
  }
}

function lastTime(): string {
  try {
    return `took ${inMinutes(Number(readFileSync(NOTE, "utf8")))} here the last time`;
  } catch {
    return "take 24 minutes on two busy cores";
  }
}

function inMinutes(seconds: number): string {
  return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
}
