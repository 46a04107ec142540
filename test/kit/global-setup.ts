import { bundlePrograms } from "./process/bundle.js";
import { compileTree } from "./process/compile.js";
import { print } from "./process/print.js";
import { endWatchdogOnExit } from "./process/watchdog.js";
import { SCALE } from "./random/scale.js";
import { SEED } from "./random/seed.js";

/** The part of Vitest's project that a global set-up uses to find the selected test files. */
export interface Selection {
  readonly vitest: { readonly state: { getPaths(): string[] } };
}

/** Prints the seed and the scale, and builds the server once for the processes that tests start. */
export async function setup({ vitest }: Selection): Promise<void> {
  endWatchdogOnExit();
  print(`Seed: ${SEED} (set COATCHECK_TEST_SEED for another)`);
  print(`Scale: ${SCALE} (set COATCHECK_TEST_SCALE for another)`);
  // One or two files may start no process. If they do, `startChild` compiles the server.
  if (vitest.state.getPaths().length <= 2) return;
  const root = compileTree();
  await bundlePrograms(root);
  process.env["COATCHECK_TEST_BUILD"] = root;
}
