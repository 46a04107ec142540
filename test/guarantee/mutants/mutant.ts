import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { ROOT } from "../../kit/process/child.ts";

const MUTANTS_FOLDER = join(ROOT, "test/guarantee/mutants");

/** The removal of one safety check from the source. */
export interface Mutant {
  readonly name: string;
  /** From the repository's root. */
  readonly file: string;
  /** Occurs exactly once in the file. */
  readonly find: string;
  readonly replace: string;
  /** Test files, from the repository's root. */
  readonly tests: readonly string[];
  /** Why it cannot let a revoked session be accepted. Needed if `.ci/run` omits one of `tests`. */
  readonly gateExemption?: string;
  /** Substrings of the names of faults under which the fault harness must also kill it. */
  readonly faults?: readonly string[];
}

export function loadMutants(): readonly Mutant[] {
  const mutants = readdirSync(MUTANTS_FOLDER)
    .filter((file) => file.endsWith("-mutants.json"))
    .sort()
    .flatMap((file) => JSON.parse(readFileSync(join(MUTANTS_FOLDER, file), "utf8")) as Mutant[]);
  const duplicate = mutants.find(({ name }, at) =>
    mutants.slice(0, at).some((m) => m.name === name),
  );
  if (duplicate !== undefined) throw new Error(`Two mutants have the name "${duplicate.name}"`);
  return mutants;
}

/** Lists the reasons why a mutant cannot be applied to the working tree, or tested there. */
export function problemsOf({ file, find, tests }: Mutant): string[] {
  const missing = [file, ...tests].filter((path) => !existsSync(join(ROOT, path)));
  const problems = missing.map((path) => `${path} does not exist`);
  if (missing.includes(file)) return problems;
  const count = readFileSync(join(ROOT, file), "utf8").split(find).length - 1;
  return count === 1 ? problems : [...problems, `its text occurs ${count} times in ${file}`];
}
