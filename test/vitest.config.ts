import { availableParallelism } from "node:os";
import { dirname, relative } from "node:path";

import { defineConfig, type TestProjectInlineConfiguration } from "vitest/config";
import { BaseSequencer, type TestSpecification } from "vitest/node";

// These reject an invalid seed or scale before anything else is printed.
import "./kit/random/scale.ts";
import "./kit/random/seed.ts";
import { exposeInternals } from "./guarantee/model/expose-internals.ts";
import { isModel, rankOf, testFiles } from "./suites.ts";

/** The set-up that a suite needs before its tests. */
const MODE_SETUP: Readonly<Record<string, string>> = {
  deploy: "external/deploy/global-setup.ts",
  proxies: "external/proxies/global-setup.ts",
  versions: "compat/support/global-setup.ts",
  gate: "compat/support/global-setup.ts",
  heavy: "compat/support/global-setup.ts",
};

/** The heap within which each parser must handle its largest input. */
const PARSERS_HEAP = "--max-old-space-size=512";

class LongFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    function rank({ moduleId }: TestSpecification): number {
      return rankOf(relative(import.meta.dirname, moduleId));
    }
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

/** Each project transforms and loads every module again, so only the models have their own. */
function projects(mode: string): TestProjectInlineConfiguration[] {
  const files = testFiles(mode);
  return ["models", "tests"].map((name) => ({
    root: import.meta.dirname,
    cacheDir: "../node_modules/.vite",
    // Workspaces resolve to each other's sources; the others are Vite's defaults but for "module",
    // which is for bundlers and names files that Node cannot load. Only `ssr` reaches modules that
    // run in Node: `resolve.conditions` does not.
    ssr: { resolve: { conditions: ["@coatcheck/source", "node", "development|production"] } },
    plugins: name === "models" ? [exposeInternals()] : [],
    test: {
      name,
      include: files.filter((path) => isModel(path) === (name === "models")),
      globalSetup: (name === "tests" ? MODE_SETUP[mode] : undefined) ?? [],
      setupFiles: ["kit/random/property-setup.ts", "kit/process/cpu-setup.ts"],
      provide: { isModelDeep: mode === "model", isFuzzingLong: mode === "parsers" },
      env: {
        // Otherwise each temporary build of the command line would leave files in the home directory.
        NODE_DISABLE_COMPILE_CACHE: "1",
        ...(mode === "stores" && { COATCHECK_TEST_STEPS: "100000" }),
      },
      // A larger young generation means fewer garbage collections.
      execArgv: ["--max-semi-space-size=64", ...(mode === "parsers" ? [PARSERS_HEAP] : [])],
      // The files of a project share their modules, which saves loading them for each file. So a
      // test must leave modules and the process unchanged.
      isolate: false,
      // Far above what any test takes, so that a busy machine does not fail it.
      testTimeout: mode === "parsers" ? 600_000 : 120_000,
      hookTimeout: 120_000,
    },
  }));
}

export default defineConfig(({ mode }) => ({
  // Coverage can report a file that no test loads only if it is below the root.
  root: dirname(import.meta.dirname),
  test: {
    globalSetup: ["test/kit/global-setup.ts", "test/kit/redis/global-setup.ts"],
    // A line for each finished file. The default prints nothing until the end in some environments.
    reporters: ["default"],
    // The default leaves a core to Vitest itself, but most tests wait for processes of their own.
    // The gate's failovers wait the most.
    maxWorkers: availableParallelism() + (mode === "gate" ? 2 : 1),
    sequence: { sequencer: LongFirstSequencer },
    projects: projects(mode),
    coverage: {
      include: ["{client,server}/src/**/*.ts"],
      reporter: ["text-summary", "html", "lcovonly"],
      reportOnFailure: true,
    },
  },
}));
