import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Instance } from "../../support/deployment.js";
import { jsonKeys, type Steps } from "../../support/fixture.js";

/** `load-test` needs ghz, so only interfaces.test.ts checks its arguments and flags. */
export const ADDED_COMMAND_STEPS: Steps = {
  "coatcheck init --load-test": init,
  "coatcheck --env with export": readExportedVariable,
};

/** Scripts refer to the written files by name. */
async function init({ folder, phase, run }: Instance): Promise<unknown> {
  const target = join(folder, `load-test-${phase}`);
  await run(["init", target, "--tenant", "acme", "--ports", "7443", "--load-test"]);
  const names = readdirSync(target, { recursive: true, encoding: "utf8" });
  return Object.fromEntries(names.map((name) => [name, "written"]));
}

async function readExportedVariable({ folder, run }: Instance): Promise<unknown> {
  const file = join(folder, "exported.env");
  writeFileSync(file, `export COATCHECK_SERVICE_KEY_FILE="${join(folder, "service-key")}"\n`);
  return jsonKeys(await run(["--json", "--env", file, "sessions", "list", "acme", "vera"]));
}
