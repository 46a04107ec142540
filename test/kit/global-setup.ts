import { bundlePrograms } from "./process/bundle.ts";
import { compileTree } from "./process/compile.ts";
import { print } from "./process/print.ts";
import { endWatchdogOnExit } from "./process/watchdog.ts";
import { SCALE } from "./random/scale.ts";
import { SEED } from "./random/seed.ts";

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
