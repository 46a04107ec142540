import { parseArgs } from "node:util";

import { findScenarios, loadScenario, runScenario } from "./core/run-scenario.js";
import { median } from "./core/statistics.js";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { quick: { type: "boolean", default: false } },
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(130));
for (const name of findScenarios(positionals)) {
  const options = { quick: values.quick, profileFolder: undefined, progress: console.error };
  const { figures, notes = [] } = await runScenario(await loadScenario(name), options);
  for (const each of figures) console.log(each.name, median(each.samples), each.unit);
  console.log(notes.join("\n"));
}
