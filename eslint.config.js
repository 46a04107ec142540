// The rules that need no types. .oxlintrc.jsonc has the others, and finds import cycles.

import vitest from "@vitest/eslint-plugin";
import { importX } from "eslint-plugin-import-x";
import { createNodeResolver } from "eslint-plugin-import-x";
import regexp from "eslint-plugin-regexp";
import { defineConfig, globalIgnores } from "eslint/config";
import tseslint from "typescript-eslint";

import { ALLOWED_IMPORTS } from "./scripts/import-rules.mjs";

const SOURCE = ["proto/src/**/*.ts", "client/src/**/*.ts", "server/src/**/*.{ts,tsx}"];
const TYPESCRIPT = ["**/*.{ts,tsx}"];
const TESTS = ["test/**/*.ts"];

/** Where a package's declared dependencies are looked for, by the files that import them. */
const PACKAGE_DIRS = {
  "proto/**/*.ts": ["proto"],
  "client/**/*.ts": ["client"],
  "server/**/*.{ts,tsx}": ["server"],
  // scripts/embed.mjs bundles these with their libraries.
  "server/src/telemetry/{exporters,exposition,otlp-export}.ts": [".", "server"],
  // They see everything, nothing sees them.
  "{demo,test,bench,scripts}/**/*.{ts,mjs}": [".", "tools", "proto", "client", "server"],
};

const GRPC = "^@grpc/|^grpc-health-check$";
const WIRE = "^@bufbuild/|^@coatcheck/proto(/(?!internal/(ip-address|signed-session)$)|$)";
const REDIS = "^ioredis(/|$)";
const CLIENT = "^@coatcheck/client(/|$)|^#client/";
const SERVER = "^@coatcheck/server(/|$)|^#server/";
const TIMERS = "^(node:)?timers(/promises)?$";

/** Folder → the packages it may not import, each with what to do instead. */
const FORBIDDEN_PACKAGES = {
  "proto/src/**/*.ts": [[`${CLIENT}|${SERVER}`, "The contract depends on nothing of ours"]],
  "client/src/**/*.ts": [
    [SERVER, "The client never imports the server"],
    [`${GRPC}|${WIRE}`, "Only client/src/transport knows grpc-js and generated types"],
    [TIMERS, "Take a Clock"],
  ],
  "client/src/{transport/**/*,adapters/grpc,web/grpc-stream}.ts": [
    [SERVER, "The client never imports the server"],
    [TIMERS, "Take a Clock"],
  ],
  "client/src/base/**/*.ts": [["^(?!node:|\\.)", "base/ imports nothing"]],
  "server/src/**/*.ts": [
    [CLIENT, "The server never imports the client"],
    [TIMERS, "Take a Clock"],
  ],
  "server/src/base/**/*.ts": [["^(?!node:|\\.)", "base/ imports nothing"]],
  "server/src/base/user-agent.ts": [["^(?!node:|\\.|bowser$)", "base/ imports nothing else"]],
  "server/src/session/**/*.ts": [
    [
      "^(?!node:(crypto|zlib)$|@coatcheck/proto/internal/(ip-address|signed-session)$|\\.)",
      "session/ is pure: cryptography, checksums, IP addresses and base/ are all it may use",
    ],
  ],
  "server/src/store/**/*.ts": [
    [CLIENT, "The server never imports the client"],
    [`${GRPC}|${WIRE}`, "Wire types stop at server/src/rpc and the codec directories"],
    [TIMERS, "Take a Clock"],
  ],
  "server/src/{session,store}/codec/**/*.ts": [
    [CLIENT, "The server never imports the client"],
    [`${GRPC}|${REDIS}`, "codec/ converts data and opens no connections"],
    [TIMERS, "Take a Clock"],
  ],
  "server/src/revocations/**/*.ts": [
    [CLIENT, "The server never imports the client"],
    [`${GRPC}|${WIRE}`, "Wire types stop at server/src/rpc and the codec directories"],
    [REDIS, "Only server/src/store/redis talks to Redis"],
    [TIMERS, "Take a Clock"],
  ],
  "server/src/{calls,overload,rpc}/**/*.ts": [
    [CLIENT, "The server never imports the client"],
    [REDIS, "Only server/src/store/redis talks to Redis"],
    [TIMERS, "Take a Clock"],
  ],
  "server/src/cli/**/*.ts": [
    [CLIENT, "The server never imports the client; only its probe, watch, edge and console do"],
    [REDIS, "Only server/src/store/redis talks to Redis"],
  ],
  "server/src/cli/import/{foreign-redis,record-reader}.ts": [
    [CLIENT, "The server never imports the client"],
    [TIMERS, "Take a Clock"],
  ],
  "server/src/{cli/probe,console,edge}/**/*.ts": [
    [REDIS, "Only server/src/store/redis talks to Redis"],
  ],
  "server/src/console/page/*.{ts,tsx}": [
    ["^(?!preact(/hooks)?$|\\./)", "The page's import map has only Preact"],
  ],
  "server/src/cli/watch/*.ts": [[REDIS, "Only server/src/store/redis talks to Redis"]],
};

/** @param {readonly (readonly string[])[]} rules */
function forbidden(rules) {
  return ["error", { patterns: rules.map(([regex, message]) => ({ regex, message })) }];
}

/** One zone for each directory in the import rules: its files, and the files they may import. */
function zones() {
  return Object.entries(ALLOWED_IMPORTS).flatMap(([workspace, rows]) =>
    Object.entries(rows).map(([folder, allowed]) => ({
      target: filesIn(workspace, folder),
      from: `./${workspace}/src/**/*.ts`,
      except: [folder, ...allowed].map(
        (name) => `${import.meta.dirname}/${filesIn(workspace, name)}`,
      ),
      message: `${folder} may import ${[...allowed, "its own files"].join(", ")}: scripts/import-rules.mjs`,
    })),
  );
}

/**
 * @param {string} workspace
 * @param {string} folder
 */
function filesIn(workspace, folder) {
  return folder === "." ? `${workspace}/src/*.ts` : `${workspace}/src/${folder}/*.ts`;
}

const CLOCK_GLOBALS = ["setTimeout", "setInterval"].map((name) => ({
  name,
  message: "Take a Clock.",
}));

const CLOCK_PROPERTIES = [
  ["Date", "now"],
  ["performance", "now"],
  ["process", "hrtime"],
].map(([object, property]) => ({ object, property, message: "Take a Clock." }));

const SECRET = "/([tT]oken|[sS]ecret|[sS]erviceKey|[pP]assword)$/";
const SECRET_OPERAND = ["left", "right"]
  .flatMap((side) =>
    ["name", "property.name", "expression.property.name"].map(
      (key) => `[${side}.${key}=${SECRET}]`,
    ),
  )
  .join(", ");
const PLAIN_SECRET = {
  selector: `BinaryExpression[operator=/^[!=]==$/]:matches(${SECRET_OPERAND}):not([right.name=/^undefined$/], [right.raw='null'], [right.raw='""'])`,
  message: "Compare digests of secrets, or use timingSafeEqual (S-05).",
};
const ENVIRONMENT = {
  selector: ":not(SpreadElement) > MemberExpression[object.name='process'][property.name='env']",
  message: "Read environment variables in read-environment.ts.",
};
const NEW_DATE = {
  selector: "NewExpression[callee.name='Date'][arguments.length=0]",
  message: "Take a Clock.",
};
const TOP_LEVEL_AWAIT = {
  selector:
    ":matches(AwaitExpression, ForOfStatement[await=true], VariableDeclaration[kind='await using']):not(:function *)",
  message: "CommonJS cannot require a module with a top-level await.",
};
const WALL_CLOCK = {
  selector:
    "MemberExpression[property.name='wallMs'], ObjectPattern > Property[key.name='wallMs'], MemberExpression[object.name='Date'][property.name='now']",
  message: "A lease must not depend on the client's wall clock. Use an Instant.",
};
const PRODUCT_SYNTAX = [PLAIN_SECRET, ENVIRONMENT, NEW_DATE];

/** Files → the syntax that they may not use. The last matching entry applies. */
const FORBIDDEN_SYNTAX = {
  "server/src/**/*.ts": PRODUCT_SYNTAX,
  "server/src/configuration/environment/{read-environment,health-variables}.ts": [
    PLAIN_SECRET,
    NEW_DATE,
  ],
  "client/src/**/*.ts": [...PRODUCT_SYNTAX, TOP_LEVEL_AWAIT, WALL_CLOCK],
  // These need the wall clock: JWT expiry, suspend detection, metrics, gRPC deadlines, login time
  // and cookie expiry.
  "client/src/{adapters/assertions,base/{clock,instant},cache/{entry-table,event-applier,validation-cache},express-session/cookie-lifetime,transport/{store-probe,unary-call},web/session-actions}.ts":
    [...PRODUCT_SYNTAX, TOP_LEVEL_AWAIT],
};

export default defineConfig(
  globalIgnores(["**/dist/", "proto/src/gen/", "bench/results/", ".ci/work/", "coverage/"]),
  { linterOptions: { reportUnusedDisableDirectives: "error" } },
  {
    files: ["**/*.{js,mjs}"],
    languageOptions: { globals: { process: "readonly", URL: "readonly" } },
  },
  {
    files: TYPESCRIPT,
    extends: [tseslint.configs.strict, tseslint.configs.stylistic],
    plugins: { "import-x": importX },
    settings: {
      "import-x/resolver-next": [
        createNodeResolver({
          conditionNames: ["@coatcheck/source", "types", "import", "default"],
          extensions: [".ts", ".tsx", ".js", ".mjs", ".json"],
          // For the imports of the console's page.
          extensionAlias: { ".js": [".ts", ".tsx", ".js"] },
        }),
      ],
      "import-x/parsers": { "@typescript-eslint/parser": [".ts", ".tsx"] },
    },
    rules: {
      "@typescript-eslint/explicit-module-boundary-types": "error",
      "@typescript-eslint/consistent-type-imports": "error",
      eqeqeq: "error",
      "func-style": ["error", "declaration", { allowTypeAnnotation: true }],
      "max-params": ["error", 3],
      "no-console": "error",
      "import-x/no-duplicates": ["error", { "prefer-inline": true }],
      "import-x/no-useless-path-segments": "error",
      "import-x/order": [
        "error",
        {
          groups: ["builtin", ["external", "internal", "unknown"], ["parent", "sibling", "index"]],
          "newlines-between": "always",
          alphabetize: { order: "asc", caseInsensitive: true },
        },
      ],
      "import-x/no-default-export": "error",
    },
  },
  ...Object.entries(PACKAGE_DIRS).map(([files, packageDir]) => ({
    files: [files],
    ignores: ["**/*.mjs"],
    rules: { "import-x/no-extraneous-dependencies": ["error", { packageDir }] },
  })),
  {
    files: SOURCE,
    plugins: { regexp },
    rules: {
      // A crafted request header must not be able to block the event loop.
      "regexp/no-super-linear-backtracking": ["error", { report: "potential" }],
      "regexp/no-super-linear-move": ["error", { report: "potential" }],
      "max-lines-per-function": ["error", { max: 70, skipBlankLines: true, skipComments: true }],
      "max-depth": ["error", 3],
      "import-x/no-restricted-paths": ["error", { basePath: import.meta.dirname, zones: zones() }],
    },
  },
  {
    files: ["server/src/**/*.ts", "client/src/**/*.ts"],
    ignores: ["*/src/base/**", "server/src/console/page/**"],
    rules: {
      "no-restricted-globals": ["error", ...CLOCK_GLOBALS],
      "no-restricted-properties": [
        "error",
        ...CLOCK_PROPERTIES,
        { object: "Math", property: "random", message: "Take the randomness as a parameter." },
      ],
    },
  },
  ...Object.entries(FORBIDDEN_SYNTAX).map(([files, rules]) => ({
    files: [files],
    rules: { "no-restricted-syntax": ["error", ...rules] },
  })),
  ...Object.entries(FORBIDDEN_PACKAGES).map(([files, rules]) => ({
    files: [files],
    rules: { "no-restricted-imports": forbidden(rules) },
  })),
  {
    files: ["server/src/cli/**/*.ts", "{demo,bench,scripts}/**/*.ts"],
    rules: { "no-console": "off" },
  },
  {
    files: ["{bench,demo}/**/*.ts"],
    rules: {
      "no-restricted-imports": forbidden([
        ["^(\\.\\./)+(test/(?!kit/)|demo/)", "Move it to test/kit"],
      ]),
    },
  },
  {
    files: TESTS,
    plugins: { vitest },
    rules: {
      "@typescript-eslint/explicit-module-boundary-types": "off",
      "vitest/no-focused-tests": "error",
      "vitest/no-disabled-tests": "error",
    },
  },
  {
    // Vitest reads its configuration and a reporter from the default export.
    files: ["test/vitest.config.ts", "test/guarantee/mutants/fail-and-pass-reporter.ts"],
    rules: { "import-x/no-default-export": "off" },
  },
);
