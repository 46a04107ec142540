// `npm run generate` writes all generated files. The .proto files yield proto/src/gen and the
// descriptors that reflection and load generators read. The TypeScript sources yield the reference
// pages in docs/, the dashboard and the API reports in api/.
// `npm run generate -- --baseline` also renews the image that `buf breaking` compares with;
// until 1.0 that needs a line in CHANGELOG.md.

import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";

import { writeApiReports } from "./api-report.ts";
import { generateInto, writeBaseline } from "./contract.ts";
import { DASHBOARD_PATH, renderDashboard } from "./dashboard.ts";
import { writeSdkReference } from "./sdk-reference.ts";

const { values } = parseArgs({ options: { baseline: { type: "boolean" } } });

const failures = [
  generateInto(".") ?? writeApiReports(".") ?? (await writeSdkReference(".")),
  ...(values.baseline === true ? [writeBaseline()] : []),
].filter((failure) => failure !== undefined);

for (const failure of failures) process.stderr.write(failure);
process.exitCode = failures.length === 0 ? 0 : 1;

if (failures.length === 0) {
  // Imported late, because the tables load sources that depend on the code just generated.
  const { writeDocuments } = await import("./documents.ts");
  await writeDocuments();
  writeFileSync(DASHBOARD_PATH, await renderDashboard());
}
