import type { Reporter, TestCase, Vitest } from "vitest/node";

/** Ends a run once one test has killed the mutant, and another has shown that its code runs. */
export default class FailAndPassReporter implements Reporter {
  readonly #seen = new Set<string>();
  #vitest: Vitest | undefined;

  onInit(vitest: Vitest): void {
    this.#vitest = vitest;
  }

  onTestCaseResult(test: TestCase): void {
    this.#seen.add(test.result().state);
    if (!this.#seen.has("failed") || !this.#seen.has("passed")) return;
    // Not awaited: the end of the run waits for its reporters.
    this.#vitest?.cancelCurrentRun("test-failure").catch(() => undefined);
    this.#vitest = undefined;
  }
}
