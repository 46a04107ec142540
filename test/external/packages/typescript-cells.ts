import type { Cell } from "./cell.ts";
import { documentedProgram } from "./documents.ts";
import { ALL_ENTRIES, program, runProgram } from "./program.ts";

const VERSIONS = { "5.4": "5.4.5", "5.9": "5.9.3", "6": "6.0.3", "7": "7.1.2" };
type Compiler = keyof typeof VERSIONS;
const COMPILERS = Object.keys(VERSIONS) as Compiler[];

const STRICTEST = ["nodenext", "nodenext", "module", "no skipLibCheck"] as const;

/**
 * A project's `moduleResolution`, its `module`, and the `type` in its `package.json`. Checking
 * every declaration file is slow, so only the last setting does it.
 */
const SETTINGS = [
  ["node10", "commonjs", "commonjs"],
  ["node16", "node16", "module"],
  ["node16", "node16", "commonjs"],
  ["nodenext", "nodenext", "module"],
  ["nodenext", "nodenext", "commonjs"],
  ["bundler", "esnext", "module"],
  STRICTEST,
] as const;

type Setting = (typeof SETTINGS)[number];

/** Compiles only if a client is disposable and a result's type is not `any`. */
const TYPE_CHECKS = `
async function typed(client: sdk.SessionClient) {
  await using sessions = client;
  const answer = await sessions.validate("");
  const isAny: 0 extends 1 & typeof answer ? true : false = false;
}`;

/** Each compiler with each setting. A cell compiles the program and runs the output. */
export const TYPESCRIPT_CELLS: readonly Cell[] = [
  ...COMPILERS.flatMap((compiler) => SETTINGS.map((setting) => compiled(compiler, setting))),
  { ...compiled("7", STRICTEST, "serviceFromGit"), name: "from git: types" },
];

function compiled(
  compiler: Compiler,
  setting: Setting,
  project: "service" | "serviceFromGit" = "service",
): Cell {
  const [moduleResolution, module, type, libraries] = setting;
  const checksLibraries = libraries !== undefined;
  const compilerOptions = {
    module,
    moduleResolution,
    target: "es2022",
    lib: ["es2022"],
    strict: true,
    esModuleInterop: true,
    skipLibCheck: !checksLibraries,
    ...(compiler === "6" && moduleResolution === "node10" ? { ignoreDeprecations: "6.0" } : {}),
  };
  return {
    name: [`TypeScript ${compiler}`, moduleResolution, ...setting.slice(2)].join(", "),
    isCore:
      (compiler === "5.4" && moduleResolution === "node10") ||
      (compiler === "7" && checksLibraries),
    expectedError: expectedErrorOf(compiler, setting),
    run: async (sandbox) => {
      const files = {
        "package.json": JSON.stringify({ type }),
        "tsconfig.json": JSON.stringify({ compilerOptions }),
        "app.ts": program({ entries: ALL_ENTRIES }) + TYPE_CHECKS,
        // Connect's declarations need this name from the DOM library.
        "names.d.ts": "type HeadersInit = NonNullable<ConstructorParameters<typeof Headers>[0]>;",
        // Compiled only: the adapter has to add its types to those of Express.
        "web.ts": documentedProgram("express", "unused", "docs/sdk/web.md"),
      };
      const folder = await sandbox.folderWith(files, await sandbox[project]());
      const tsc = await sandbox.tool(`typescript@${VERSIONS[compiler]}`);
      await runProgram("tsc\nnode app.js", folder, [tsc]);
    },
  };
}

function expectedErrorOf(
  compiler: string,
  [resolution, , type, libraries]: Setting,
): RegExp | undefined {
  if (compiler === "5.4" && libraries !== undefined) return /(?<=@bufbuild.*)TS2315: .*/;
  if (resolution === "node10") return compiler === "7" ? /TS5108: .*?removed\./ : undefined;
  const canRequireModules = resolution === "nodenext" && compiler !== "5.4";
  return type === "module" || canRequireModules ? undefined : /TS1479: .*?with 'require'\./;
}
