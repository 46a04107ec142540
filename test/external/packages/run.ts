// Packs the three packages, installs them outside the repository and uses them there.
// docs/internals/compatibility-tests.md has the options of `npm run suite -- packages`.

import assert from "node:assert/strict";
import { cpSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { pack } from "../../../scripts/release/pack.ts";
import { onExit } from "../../kit/process/on-exit.ts";
import { print } from "../../kit/process/print.ts";
import { verdictOf } from "./cell.ts";
import { EMBEDDED_CELLS } from "./embedded-cells.ts";
import { FETCH_CELLS } from "./fetch-cells.ts";
import { INSTALL_CELLS } from "./install-cells.ts";
import { useLockedRegistry } from "./locked-registry.ts";
import { MANAGER_CELLS } from "./manager-cells.ts";
import { NEXTJS_CELLS } from "./nextjs-cells.ts";
import { QUICKSTART_CELL } from "./quickstart-cell.ts";
import { README_CELLS } from "./readme-cells.ts";
import { RUNNER_CELLS } from "./runner-cells.ts";
import { RUNTIME_CELLS } from "./runtime-cells.ts";
import { Sandbox, shell } from "./sandbox.ts";
import { SERVER_CELLS } from "./server-cells.ts";
import { SERVICES_CELL } from "./services-cell.ts";
import { SVELTEKIT_CELL } from "./sveltekit-cell.ts";
import { TYPESCRIPT_CELLS } from "./typescript-cells.ts";

const { values, positionals: filters } = parseArgs({
  allowPositionals: true,
  options: {
    core: { type: "boolean", default: false },
    part: { type: "string", default: "1/1" },
    tarballs: { type: "string" },
  },
});
const [part = 0, parts = 0] = values.part.split("/").map(Number);
assert(part >= 1 && part <= parts, "--part must be like 2/12");
const cells = [
  ...README_CELLS,
  QUICKSTART_CELL,
  ...INSTALL_CELLS,
  ...MANAGER_CELLS,
  ...EMBEDDED_CELLS,
  ...RUNTIME_CELLS,
  ...FETCH_CELLS,
  ...RUNNER_CELLS,
  ...TYPESCRIPT_CELLS,
  ...SERVER_CELLS,
  SVELTEKIT_CELL,
  ...NEXTJS_CELLS,
  SERVICES_CELL,
]
  .filter(({ isCore }, index) => isCore === true || (!values.core && index % parts === part - 1))
  .filter(({ name }) => filters.length === 0 || filters.some((filter) => name.includes(filter)));
assert(cells.length > 0, `No cell's name contains: ${filters.join(", ")}`);

Object.assign(process.env, {
  // Remove this repository's executables, which `npm run` adds and a user does not have.
  PATH: process.env["PATH"]?.replaceAll(/[^:]*node_modules\/\.bin:/g, ""),
  // The full matrix installs versions that no lock file covers (S-52).
  npm_config_ignore_scripts: "true",
  npm_config_audit: "false",
});

const folder = realpathSync(mkdtempSync(join(tmpdir(), "coatcheck-packages-")));
onExit(() => {
  rmSync(folder, { recursive: true, force: true });
});

const registry = (await shell("npm config get registry", folder)).trim();
if (values.core) await useLockedRegistry(registry);

const sandbox = new Sandbox(folder, registry);
// The tarballs must not depend on the umask of whoever packs them.
const umask = process.umask(0o077);
if (values.tarballs === undefined) await pack(sandbox.tarballs);
else cpSync(values.tarballs, sandbox.tarballs, { recursive: true });
process.umask(umask);

const counts = { ok: 0, cannot: 0, "not run": 0, FAIL: 0 };
const width = Math.max(...cells.map(({ name }) => name.length));
for (const { name, run, expectedError } of cells) {
  const startedAtMs = performance.now();
  const { kind, note } = await verdictOf(run(sandbox), expectedError);
  const seconds = ((performance.now() - startedAtMs) / 1000).toFixed(0);
  counts[kind] += 1;
  print(`${kind.padEnd(8)}${name.padEnd(width)} ${seconds.padStart(3)} s  ${note}`.trimEnd());
}
print(
  `\n${counts.ok} work, ${counts.cannot} are refused as expected, ${counts["not run"]} not run, ${counts.FAIL} failed`,
);
const hasFailed = counts.FAIL > 0 || (values.core && counts["not run"] > 0);
// The authorities end with this process.
process.exit(hasFailed ? 1 : 0);
