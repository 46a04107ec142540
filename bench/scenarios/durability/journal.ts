import { applyRestores } from "../../load/journal/restores.js";
import { measureRevocations } from "../../load/journal/revocations.js";
import { measureStartup } from "../../load/journal/startup.js";

/*
 * Measures the revocation journal: its cost per revocation, and the time and memory of a start with
 * a large journal. It also restores backups, and fails if an ended token is valid afterwards.
 */

const PARTS: ReadonlyMap<string, () => Promise<void>> = new Map([
  ["revocations", measureRevocations],
  ["startup", measureStartup],
  ["restores", applyRestores],
]);

const names = process.argv.slice(2);
if (names.some((name) => !PARTS.has(name))) {
  throw new RangeError(`Usage: npm run bench:journal -- [${[...PARTS.keys()].join("] [")}]`);
}
for (const [name, run] of PARTS) {
  if (names.length === 0 || names.includes(name)) await run();
}
