import { readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

import { build, type Plugin } from "esbuild";

const ENTRIES = ["main.js", "cli/coatcheck.js", "cli/probe/instance.js"];

/** These read their own files, are patched by tests, or share classes with one that is. */
const EXTERNAL = ["@grpc/*", "grpc-health-check", "@opentelemetry/*", "pino", "esbuild"];

/**
 * Replaces the programs of a compiled tree with bundles, which start in half the time because they
 * load fewer files. The package and deployment tests run the shipped layout.
 */
export async function bundlePrograms(root: string): Promise<void> {
  await bundle(root, ENTRIES, join(root, "server/dist"));
}

/** Bundles programs of `root`'s `server/dist` into `outdir`. */
export async function bundle(
  root: string,
  entries: readonly string[],
  outdir: string,
): Promise<void> {
  const compiled = realpathSync(join(root, "server/dist"));
  await build({
    entryPoints: entries.map((entry) => join(compiled, entry)),
    outdir,
    allowOverwrite: true,
    bundle: true,
    // Modules that the server imports on demand still load on demand.
    splitting: true,
    format: "esm",
    platform: "node",
    external: EXTERNAL,
    // Bundled CommonJS packages require Node's modules.
    banner: {
      js: 'const require = process.getBuiltinModule("module").createRequire(import.meta.url);',
    },
    plugins: [keepModuleUrls(compiled)],
  });
}

/** Keeps each module's `import.meta.url`, by which it finds files such as the Lua scripts. */
function keepModuleUrls(compiled: string): Plugin {
  return {
    name: "keep-module-urls",
    setup(bundler) {
      bundler.onLoad({ filter: /\/server\/dist\/.*\.js$/ }, ({ path }) => {
        if (!path.startsWith(compiled)) return undefined;
        const url = JSON.stringify(pathToFileURL(path).href);
        return { contents: readFileSync(path, "utf8").replaceAll("import.meta.url", url) };
      });
    },
  };
}
