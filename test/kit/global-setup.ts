import { bundlePrograms } from "./process/bundle.js";
import { compileTree } from "./process/compile.js";
import { print } from "./process/print.js";
import { SCALE } from "./random/scale.js";
import { SEED } from "./random/seed.js";

/** Prints the seed and the scale, and compiles the server once for all the processes that tests start. */
export async function setup(): Promise<void> {
  print(`Seed: ${SEED} (set COATCHECK_TEST_SEED for another)`);
  print(`Scale: ${SCALE} (set COATCHECK_TEST_SCALE for another)`);
  const root = compileTree();
  await bundlePrograms(root);
  process.env["COATCHECK_TEST_BUILD"] = root;
}
