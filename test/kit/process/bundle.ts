// The tests start the server's programs more than a thousand times, and most of a start is spent
// loading and compiling modules. So each program becomes one script with a V8 code cache. The
// package and deployment tests run the shipped layout.

import { mkdirSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { createRequire, isBuiltin } from "node:module";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { setFlagsFromString } from "node:v8";
import { Script } from "node:vm";

import { build, type Plugin } from "esbuild";

/** Replaces the programs of a compiled tree with bundles. */
export async function bundlePrograms(root: string): Promise<void> {
  for (const entry of ["main.js", "cli/coatcheck.js", "cli/probe/instance.js"]) {
    const path = join(root, "server/dist", entry);
    await bundle(path, path);
  }
}

/** Writes a program to `outfile` that does what the compiled module `entry` does. */
export async function bundle(entry: string, outfile: string): Promise<void> {
  const { outputFiles } = await build({
    entryPoints: [realpathSync(entry)],
    bundle: true,
    write: false,
    // Only this format allows a top-level await. With the plugins, the output imports nothing.
    format: "esm",
    platform: "node",
    supported: { "dynamic-import": false },
    plugins: [requireExternals, commonJsExporter, keepModulePaths],
  });
  // Node reads ASCII much faster. esbuild leaves other characters in comments and regular expressions.
  const body = (outputFiles[0]?.text ?? "").replaceAll(
    /[^\0-\x7f]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
  const code = `(async function (require) {"use strict";\n${body}})`;
  const [filename, cache] = [`${outfile}.script`, `${outfile}.cache`];
  mkdirSync(dirname(outfile), { recursive: true });
  writeFileSync(filename, code);
  writeFileSync(cache, compileEagerly(code, filename));
  writeFileSync(
    outfile,
    `const { readFileSync } = process.getBuiltinModule("fs");
const { Script } = process.getBuiltinModule("vm");
const [filename, cache] = ${JSON.stringify([filename, cache])};
const script = new Script(readFileSync(filename, "latin1"), { filename, cachedData: readFileSync(cache) });
await script.runInThisContext()(process.getBuiltinModule("module").createRequire(filename));
`,
  );
}

/** Returns the bytecode of all functions. A process with other V8 flags ignores it. */
function compileEagerly(code: string, filename: string): Buffer {
  setFlagsFromString("--no-lazy");
  const script = new Script(code, { filename });
  setFlagsFromString("--lazy");
  return script.createCachedData();
}

/** Turns the imports of Node's modules, and of esbuild with its binary, into calls of `require`. */
const requireExternals: Plugin = {
  name: "require-externals",
  setup(bundler) {
    bundler.onResolve({ filter: /^[a-z]/ }, ({ path, kind }) => {
      if (!isBuiltin(path) && path !== "esbuild") return undefined;
      return kind === "require-call" ? { path, external: true } : { path, namespace: "external" };
    });
    bundler.onLoad({ filter: /./, namespace: "external" }, ({ path }) => ({
      contents: `module.exports = require(${JSON.stringify(path)});`,
    }));
  },
};

/** The ES modules of this package load grpc-js at run time, which would be a second copy of it. */
const commonJsExporter: Plugin = {
  name: "commonjs-exporter",
  setup(bundler) {
    bundler.onResolve({ filter: /^@opentelemetry\/otlp-grpc-exporter-base$/ }, (imported) => ({
      path: createRequire(imported.importer).resolve(imported.path),
    }));
  },
};

/** Keeps each module's own path, by which it finds files such as the Lua scripts. */
const keepModulePaths: Plugin = {
  name: "keep-module-paths",
  setup(bundler) {
    bundler.onLoad({ filter: /\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, "utf8")
        .replace(/^#!.*/, "")
        .replaceAll("import.meta.url", JSON.stringify(pathToFileURL(path).href))
        .replaceAll("import.meta.filename", JSON.stringify(path))
        .replaceAll(/\b__dirname\b/g, JSON.stringify(dirname(path))),
    }));
  },
};
