// Builds the server's `embeddedDependencies` into server/dist, with their licences. Runs after `tsc`.
//
// Of Pico's 19 MB, the console needs one file. OpenTelemetry's exporters declare that they accept any
// @opentelemetry/api 1.x, but their own dependencies accept only one minor version. npm would
// therefore install an invalid tree in a project that has another.

import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { build } from "esbuild";

import { readManifest } from "./launch/dependencies.mjs";
import { ROOT } from "./launch/staging.mjs";

const PICO = "node_modules/@picocss/pico";
const DIST = join(ROOT, "server/dist");

copyFileSync(join(ROOT, PICO, "css/pico.min.css"), join(DIST, "console/pico.min.css"));

const { metafile } = await build({
  absWorkingDir: ROOT,
  entryPoints: ["exporters", "exposition", "otlp-export"].map(
    (name) => `server/src/telemetry/${name}.ts`,
  ),
  outdir: join(DIST, "telemetry"),
  bundle: true,
  format: "esm",
  platform: "node",
  target: "es2025",
  sourcemap: true,
  sourcesContent: false,
  metafile: true,
  // A release is built in a copy that links to the clone's packages, whose path must not ship.
  preserveSymlinks: true,
  external: Object.keys(readManifest("server").dependencies),
  plugins: [
    {
      name: "keep-own-modules",
      setup(bundler) {
        bundler.onResolve({ filter: /^\./ }, ({ importer, path }) =>
          importer.endsWith(".ts")
            ? { path: path.replace(/\.ts$/, ".js"), external: true }
            : undefined,
        );
      },
    },
  ],
});

const bundled = Object.keys(metafile.inputs).flatMap(
  (path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? [],
);
const licences = [PICO, ...new Set(bundled)].sort().map(licenceOf);
writeFileSync(join(DIST, "THIRD-PARTY-LICENSES.txt"), licences.join("\n\n"));

/** @param {string} folder */
function licenceOf(folder) {
  const { name, version } = readManifest(folder);
  const texts = readdirSync(join(ROOT, folder))
    .filter((file) => /^(?:licen[cs]e|notice)(?:\.md|\.txt)?$/i.test(file))
    .map((file) => readFileSync(join(ROOT, folder, file), "utf8"));
  if (texts.length === 0) throw new Error(`Cannot embed ${name}: it has no licence file`);
  return [`==== ${name} ${version} ====`, ...texts].join("\n\n");
}
