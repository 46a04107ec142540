import { startProcess } from "../../kit/process/child.ts";
import { TestCa } from "../../kit/tls/certificates.ts";
import type { Cell } from "./cell.ts";
import { documentedLines } from "./documents.ts";
import { ALL_ENTRIES, program, runProgram, SDK_ENTRIES } from "./program.ts";
import { type Sandbox, shell } from "./sandbox.ts";

const ESBUILD = "esbuild@0.28.2";
const WEBPACK = "webpack@5.114.2 webpack-cli@6.0.1";
export const JEST = "jest@30.5.2 @babel/plugin-transform-modules-commonjs@7.27.1";
const TS_JEST = "ts-jest@29.4.15 typescript@5.9.3 @types/jest@30.0.0";
const TS_JEST_OPTIONS = { target: "es2022", module: "commonjs", strict: true, skipLibCheck: true };

export const RUN_WITH = {
  Deno: "deno run --allow-net --allow-env --allow-read --allow-sys app.mjs",
  Bun: "bun --no-install app.mjs",
} as const;
const CLI_AND_HEALTH = `
node "$CLI/coatcheck.js" --target "$TARGET" --ca "$CA" sessions list acme ada
node "$CLI/health.js" liveness "$TARGET"`;

const JEST_TEST = 'test("a session", main, 180000);';
const JEST_MANIFEST = JSON.stringify({ jest: { cacheDirectory: "cache" } });

const EXTENSIONS = { import: "mjs", require: "cjs" } as const;

type Loader = keyof typeof EXTENSIONS;

export const RUNTIME_CELLS: readonly Cell[] = [
  onNode("import"),
  onNode("require"),
  onOther("Deno"),
  onOther("Bun"),
  overTls("Node", `node app.mjs\n${CLI_AND_HEALTH}`),
  overTls("Deno", RUN_WITH.Deno),
  overTls("Bun", RUN_WITH.Bun),
  bundled("esbuild, cjs", ESBUILD, "esbuild app.mjs --bundle --platform=node --outfile=bundle.cjs"),
  { ...bundled("esbuild, esm", ESBUILD, documentedLines("esbuild")), isCore: true },
  {
    ...bundled(
      "esbuild, esm, without the banner",
      ESBUILD,
      documentedLines("esbuild").replace(/--banner.*/, ""),
    ),
    expectedError: /Dynamic require of "[\w:]+" is not supported/,
  },
  bundled(
    "webpack",
    WEBPACK,
    "webpack ./app.mjs --mode production --target node -o . --output-filename bundle.cjs",
  ),
  inJest("import"),
  inJest("require"),
  inJestWith("Babel"),
  inJestWith("ts-jest"),
];

function onNode(loader: Loader): Cell {
  return {
    name: `Node, ${loader}`,
    isCore: true,
    run: async (sandbox) => {
      const file = `app.${EXTENSIONS[loader]}`;
      const folder = await sandbox.folderWith({
        [file]: program({ entries: ALL_ENTRIES, loader }),
      });
      await runProgram(`node ${file}`, folder);
      return (await shell("node --version", folder)).trim();
    },
  };
}

function onOther(name: keyof typeof RUN_WITH): Cell {
  return {
    name,
    run: async (sandbox) => {
      await runProgram(RUN_WITH[name], await folderWithApp(sandbox), [await sandbox.runtime(name)]);
    },
  };
}

function overTls(runtime: "Node" | "Deno" | "Bun", lines: string): Cell {
  return {
    name: `${runtime}, TLS to an IP address`,
    run: async (sandbox) => {
      const bins = runtime === "Node" ? [] : [await sandbox.runtime(runtime)];
      const cli = `${await sandbox.service()}/node_modules/@coatcheck/server/dist/cli`;
      const ca = new TestCa();
      const { certPath, keyPath } = ca.issue({ names: "IP:127.0.0.1" });
      const tls = { COATCHECK_TLS_CERT: certPath, COATCHECK_TLS_KEY: keyPath };
      const child = startProcess("node", [`${cli}/coatcheck.js`, "serve"], {
        env: { ...tls, COATCHECK_LISTEN: "127.0.0.1:0", COATCHECK_REDIS_URL: undefined },
      });
      try {
        const [, address = ""] = await child.waitForLine(/listens on (\S+),/);
        const app = program({ entries: [], address, ca: ca.cert });
        const variables = Object.entries({ ...tls, CLI: cli, TARGET: address, CA: ca.path });
        const exports = variables.map(([name, value]) => `export ${name}='${value}'\n`).join("");
        await runProgram(exports + lines, await sandbox.folderWith({ "app.mjs": app }), bins);
      } finally {
        await child.kill();
        ca.remove();
      }
    },
  };
}

function bundled(name: string, tool: string, command: string): Cell {
  return {
    name,
    run: async (sandbox) => {
      const folder = await folderWithApp(sandbox);
      await shell(command, folder, [await sandbox.tool(tool)]);
      // The bundle runs where nothing is installed.
      await runProgram("node bundle.?js", await sandbox.project(`cp "${folder}"/bundle.?js .`));
    },
  };
}

function inJest(loader: Loader): Cell {
  return {
    name: `Jest, ${loader}`,
    run: async (sandbox) => {
      const folder = await sandbox.folderWith({
        "package.json": JEST_MANIFEST,
        [`app.test.${EXTENSIONS[loader]}`]: program({
          entries: ALL_ENTRIES,
          loader,
          start: JEST_TEST,
        }),
      });
      await runProgram(documentedLines("jest"), folder, [await sandbox.tool(JEST)]);
    },
  };
}

function inJestWith(transformer: "Babel" | "ts-jest"): Cell {
  const isTyped = transformer === "ts-jest";
  return {
    name: `Jest, require, with ${transformer}`,
    run: async (sandbox) => {
      const folder = await sandbox.folderWith({
        "package.json": "{}",
        "tsconfig.json": JSON.stringify({ compilerOptions: TS_JEST_OPTIONS }),
        "jest.config.js": documentedLines(`jest with ${transformer}`),
        [isTyped ? "app.test.ts" : "app.test.js"]: program({
          entries: SDK_ENTRIES,
          address: await sandbox.authority(),
          loader: isTyped ? "import" : "require",
          start: JEST_TEST,
        }),
      });
      const jest = await sandbox.tool(isTyped ? `${JEST} ${TS_JEST}` : JEST);
      // Jest and Babel look for transformers and plugins from the project's folder.
      await shell(`ln -s "${jest}/.." node_modules`, folder);
      await runProgram("jest --cacheDirectory cache", folder, [jest]);
    },
  };
}

async function folderWithApp(sandbox: Sandbox): Promise<string> {
  const address = await sandbox.authority();
  return await sandbox.folderWith({ "app.mjs": program({ entries: SDK_ENTRIES, address }) });
}
