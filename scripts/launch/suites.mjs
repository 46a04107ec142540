// The test suites of `npm run suite -- <name>`. docs/internals/testing.md describes them.

const VITEST = "--bin vitest run --config test/vitest.config.ts";

/** The launcher's arguments for each suite. */
const SUITES = new Map([
  ["quick", `${VITEST} --mode=quick`],
  ["main", `--redis ${VITEST} --mode=main`],
  ["slow", `--redis ${VITEST} --mode=slow`],
  ["gate", `--redis ${VITEST} --mode=gate`],
  ["heavy", `--redis ${VITEST} --mode=heavy`],
  ["coverage", `--redis ${VITEST} --mode=main --coverage`],
  ["long", "--redis scripts/long-runs.ts"],
  ["stores", `--redis ${VITEST} --mode=stores`],
  ["topologies", `--redis ${VITEST} --mode=topologies`],
  ["model", `${VITEST} --mode=model`],
  ["parsers", `--redis ${VITEST} --mode=parsers --maxWorkers=1`],
  ["schedules", "test/guarantee/schedules/run.ts"],
  ["faults", "--redis test/guarantee/harness/run.ts"],
  ["healing", "--redis test/guarantee/healing/run.ts"],
  ["crowd", "--redis test/guarantee/crowd/run.ts"],
  ["leaks", "--redis test/guarantee/leaks/run.ts"],
  ["mutants", "--redis test/guarantee/mutants/run.ts"],
  ["versions", `--redis ${VITEST} --mode=versions`],
  ["bare", `${VITEST} --mode=bare`],
  ["compose", "test/external/compose/run.ts"],
  ["deploy", `--redis ${VITEST} --mode=deploy`],
  ["example", `--redis ${VITEST} --mode=example`],
  ["foreign", `--redis ${VITEST} --mode=foreign`],
  ["http2", `${VITEST} --mode=http2`],
  ["observability", "--redis test/external/observability/run.ts"],
  ["packages", "--redis test/external/packages/run.ts"],
  ["proxies", `--redis ${VITEST} --mode=proxies`],
  ["servers", "test/external/servers/run.ts"],
]);

export const SUITE_USAGE = `Usage: npm run suite -- <name> [arguments]
Suites: ${[...SUITES.keys()].join(", ")}
docs/internals/testing.md describes them.`;

/**
 * Returns the launcher's arguments for a suite, or undefined if there is no such suite.
 *
 * @param {string} name
 * @returns {string[] | undefined}
 */
export function suiteArguments(name) {
  return SUITES.get(name)?.split(" ");
}
