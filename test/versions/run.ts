// Runs the rpc suite of the previous build, which is what both builds know, with one half of it
// exchanged for today's: its SDK at this server, and this SDK at its server. Without arguments it
// runs the files that use the SDK; arguments are parts of paths, such as `rpc/` for all.

import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";

import { ROOT } from "../../fixtures/child.js";
import { PREVIOUS, unpack } from "../support/earlier-build.js";
import { print } from "../support/print.js";

const PAIRS = [
  ["server", "the previous SDK at this server"],
  ["client", "this SDK at the previous server"],
] as const;

/** Files that are about one build, and not about what passes between two. */
const LEFT_OUT: Readonly<Record<string, string>> = {
  "authorization.test.ts": "imports its own server's table of roles",
  "deadline.test.ts": "builds its own server's admission control",
  "commonjs.test.ts": "compiles its own package",
  "metrics.test.ts": "compares the server's metrics with its own documents",
  "client-metrics.test.ts": "compares the SDK's metrics with its own documents",
};

/** Titles of tests that depend on the previous server's internals. */
const LEFT_OUT_TITLES = [
  // Its invalid token names an audit stream that exists today.
  "ListAuditEvents refuses a wrong page_token",
  // It expects one store call per batch; today each item makes one.
  "weighs a batch by its items",
];

for (const [workspace, title] of PAIRS) {
  const folder = unpack(PREVIOUS);
  if (folder === undefined) throw new Error(`Cannot run without the commit ${PREVIOUS}: fetch it`);
  exchange(folder, workspace);
  print(title);
  const given = process.argv.slice(2);
  const { status } = spawnSync(
    process.execPath,
    [
      ...["--conditions=@coatcheck/source", "node_modules/vitest/vitest.mjs", "run"],
      ...["--config=test/vitest.config.ts", "--project=rpc", "--reporter=dot"],
      `--testNamePattern=^(?!.*(?:${LEFT_OUT_TITLES.join("|")}))`,
      ...Object.keys(LEFT_OUT).map((name) => `--exclude=rpc/${name}`),
      ...(given.length > 0 ? given : filesWithSdk(folder)),
    ],
    { cwd: folder, stdio: "inherit" },
  );
  if (status !== 0) process.exitCode = 1;
}

/** Puts a workspace of today in the place of the folder's, with today's contract for itself alone. */
function exchange(folder: string, workspace: string): void {
  const place = join(folder, workspace);
  rmSync(place, { recursive: true });
  symlinkSync(join(ROOT, workspace), place);
}

function filesWithSdk(folder: string): string[] {
  return readdirSync(join(folder, "test/rpc"))
    .map((name) => `rpc/${name}`)
    .filter((path) =>
      /@coatcheck\/client|support\/services/.test(readFileSync(join(folder, "test", path), "utf8")),
    );
}
