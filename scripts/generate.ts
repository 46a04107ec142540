// `npm run generate` writes the generated files: from the .proto files the TypeScript in
// proto/src/gen and the descriptors that reflection and load generators read, and from the
// sources the tables in docs, the dashboard, and the reports of the public API in api/.
// `npm run generate -- --baseline` also renews the image that `buf breaking` compares with;
// until 1.0 that needs a line in CHANGELOG.md.

import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";

import { writeApiReports } from "./api-report.js";
import { generateInto, writeBaseline } from "./contract.js";
import { DASHBOARD_PATH, renderDashboard } from "./dashboard.js";

const { values } = parseArgs({ options: { baseline: { type: "boolean" } } });

const failures = [
  generateInto(".") ?? writeApiReports("."),
  ...(values.baseline === true ? [writeBaseline()] : []),
].filter((failure) => failure !== undefined);

for (const failure of failures) process.stderr.write(failure);
process.exitCode = failures.length === 0 ? 0 : 1;

if (failures.length === 0) {
  // Not before: the tables load the sources, which load the TypeScript that was just written.
  const { writeDocuments } = await import("./documents.js");
  await writeDocuments();
  writeFileSync(DASHBOARD_PATH, await renderDashboard());
}
