import { compileTree } from "./process/compile.js";
import { print } from "./process/print.js";
import { SEED } from "./random/seed.js";

/** Prints the seed, and compiles the server once for all the processes that tests start. */
export function setup(): void {
  print(`Seed: ${SEED} (set COATCHECK_TEST_SEED for another)`);
  process.env["COATCHECK_TEST_BUILD"] = compileTree();
}
