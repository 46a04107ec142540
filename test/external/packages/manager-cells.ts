import { startProcess } from "../../kit/process/child.ts";
import type { Cell } from "./cell.ts";
import { documentedLines } from "./documents.ts";
import { ALL_ENTRIES, program, runProgram } from "./program.ts";
import { ALLOW_SCRIPTS, type Sandbox } from "./sandbox.ts";

const SERVE = "node_modules/.bin/coatcheck serve";
/** npx builds Coatcheck before it serves. */
const START_TIMEOUT_MS = 600_000;

/** A package manager other than npm. */
interface Manager {
  /** Its official npm package. */
  readonly tool: string;
  /** The name of its code block in docs/install.md. */
  readonly lines: string;
  /** Environment variables that select npm's registry and keep its caches in the project. */
  readonly settings: string;
  /** The command that runs Node and `coatcheck` in a project without `node_modules`. */
  readonly runner?: string;
}

const REGISTRY = '"$(npm config get registry)"';
const PNPM: Manager = {
  tool: "pnpm@10.34.10",
  lines: "install with pnpm",
  settings: 'XDG_CACHE_HOME="$PWD/.cache" XDG_DATA_HOME="$PWD/.cache"',
};
const YARN: Manager = {
  tool: "yarn@1.22.22",
  lines: "install with Yarn",
  settings: `YARN_REGISTRY=${REGISTRY} YARN_CACHE_FOLDER="$PWD/.cache"`,
};
const BERRY: Manager = {
  tool: "@yarnpkg/cli-dist@4.19.0",
  lines: "install with Yarn",
  settings: [
    `YARN_NPM_REGISTRY_SERVER=${REGISTRY} YARN_UNSAFE_HTTP_WHITELIST=127.0.0.1`,
    'YARN_GLOBAL_FOLDER="$PWD/.cache" YARN_ENABLE_TELEMETRY=0',
    // The locked registry has no publication dates.
    "YARN_NPM_MINIMAL_AGE_GATE=0",
  ].join(" "),
  runner: "yarn",
};

/** Fails unless the SDK and the server load the same copy of each package that they share. */
const ONE_COPY = `
import { createRequire } from "node:module";
for (const name of ["@coatcheck/proto", "@coatcheck/client", "@grpc/grpc-js"]) {
  const [ofSdk, ofServer] = ["@coatcheck/client", "@coatcheck/server/testing"].map((entry) =>
    createRequire(import.meta.resolve(entry)).resolve(name));
  if (ofSdk !== ofServer) throw new Error("Two copies: " + ofSdk + " and " + ofServer);
}`;

/** Each installs into an empty folder, serves from there, and creates, validates and revokes. */
export const MANAGER_CELLS: readonly Cell[] = [
  { name: "from tarballs: npm", isCore: true, run: withNpm },
  { name: "from tarballs: npm, global", run: globally },
  { name: "from tarballs: pnpm 10", isCore: true, run: (sandbox) => withManager(sandbox, PNPM) },
  {
    name: "from tarballs: pnpm 12",
    run: (sandbox) => withManager(sandbox, { ...PNPM, tool: "pnpm@12.30.1" }),
  },
  { name: "from tarballs: Yarn 1", isCore: true, run: (sandbox) => withManager(sandbox, YARN) },
  { name: "from tarballs: Yarn 4", isCore: true, run: (sandbox) => withManager(sandbox, BERRY) },
  { name: "from git: npm", isCore: true, run: fromGit },
  { name: "from git: npm 10, then ci --omit=dev", run: fromLockFile },
  { name: "from git: npx", run: withNpx },
  {
    name: "from git: npm, global",
    expectedError: /npm cannot install it globally/,
    run: globalFromGit,
  },
];

async function withNpm(sandbox: Sandbox): Promise<void> {
  await serveAndUse(sandbox, await sandbox.service());
}

async function globally(sandbox: Sandbox): Promise<void> {
  const prefix = await sandbox.project(
    'export npm_config_prefix="$PWD"',
    documentedLines("install globally"),
  );
  await serveAndUse(sandbox, await sandbox.service(), { serve: `${prefix}/bin/coatcheck serve` });
}

async function withManager(sandbox: Sandbox, manager: Manager): Promise<void> {
  const { tool, lines, settings, runner } = manager;
  const setUp = `export PATH="${await sandbox.tool(tool)}:$PATH" ${settings}`;
  const project = await sandbox.project(setUp, documentedLines(lines));
  const commands = { setUp, serve: `${runner} coatcheck serve`, node: `${runner} node` };
  await serveAndUse(sandbox, project, runner === undefined ? {} : commands);
}

async function fromGit(sandbox: Sandbox): Promise<void> {
  await serveAndUse(sandbox, await sandbox.serviceFromGit());
}

async function fromLockFile(sandbox: Sandbox): Promise<void> {
  const project = await sandbox.project(
    `export PATH="${await sandbox.tool("npm@10.9.11")}:$PATH"`,
    ALLOW_SCRIPTS,
    await sandbox.withGitUrl("install from git"),
    "npm ci --omit=dev",
  );
  await serveAndUse(sandbox, project);
}

async function withNpx(sandbox: Sandbox): Promise<void> {
  const serve = await sandbox.withGitUrl("serve from git");
  // npx installs into its cache, and would leave a copy there on each run.
  const setUp = `${ALLOW_SCRIPTS} npm_config_cache="$PWD/.cache"`;
  await serveAndUse(sandbox, await sandbox.project(documentedLines("install the SDK")), {
    setUp,
    serve,
    code: (address) => program({ entries: [], address }),
  });
}

async function globalFromGit(sandbox: Sandbox): Promise<void> {
  const lines = await sandbox.withGitUrl("install from git");
  await sandbox.project(
    `${ALLOW_SCRIPTS} npm_config_prefix="$PWD"`,
    lines.replace("npm install", "$& --global"),
  );
}

/** The shell commands and the program of a cell, if they differ from those of an npm project. */
interface Usage {
  readonly setUp?: string;
  readonly serve?: string;
  readonly node?: string;
  readonly code?: (address: string) => string;
}

async function serveAndUse(sandbox: Sandbox, project: string, usage: Usage = {}): Promise<void> {
  const { setUp = "", serve = SERVE, node = "node", code = fullProgram } = usage;
  const child = startProcess("sh", ["-ec", `cd "$0"\n${setUp}\nexec ${serve}`, project], {
    env: { COATCHECK_LISTEN: "127.0.0.1:0", COATCHECK_REDIS_URL: undefined },
  });
  try {
    const [, address = ""] = await child.waitForLine(/listens on (\S+),/, START_TIMEOUT_MS);
    const folder = await sandbox.folderWith({ "app.mjs": code(address) }, project);
    await runProgram(`${setUp}\n${node} ${folder}/app.mjs`, project);
  } finally {
    // npx and Yarn forward SIGTERM to the authority.
    await child.kill("SIGTERM");
  }
}

function fullProgram(address: string): string {
  // The Connect adapter imports its optional peer, which not all of these projects install.
  const entries = ALL_ENTRIES.filter((entry) => entry !== "@coatcheck/client/connect");
  return ONE_COPY + program({ entries, address });
}
