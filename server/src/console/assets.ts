import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";

import { STYLE } from "./style.ts";

/** A file that the console serves. Assets hold no data, so they need no secret. */
export interface Asset {
  readonly type: string;
  readonly body: string;
}

const SCRIPT = "text/javascript";
/** A package has its own copy, from scripts/embed.mjs. A clone that runs from source has none. */
const PICO = existsSync(new URL("pico.min.css", import.meta.url))
  ? "./pico.min.css"
  : "@picocss/pico/css/pico.min.css";
const LIBRARIES = ["preact", "preact/hooks", "preact/jsx-runtime"];
const IMPORT_MAP = JSON.stringify({
  imports: Object.fromEntries(LIBRARIES.map((name) => [name, `/lib/${name}.js`])),
});

/** Allows only the console's own files. `data:` is for the icons in Pico's style sheet. */
export const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  `script-src 'self' 'sha256-${createHash("sha256").update(IMPORT_MAP).digest("base64")}'`,
  "style-src 'self'",
  "img-src 'self' data:",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join("; ");

const INDEX = `<!doctype html>
<html lang="en">
  <head>
    <meta charset="utf-8">
    <meta name="viewport" content="width=device-width, initial-scale=1">
    <meta name="color-scheme" content="light dark">
    <title>Coatcheck console</title>
    <link rel="icon" href="/icon.svg">
    <link rel="stylesheet" href="/lib/pico.css">
    <link rel="stylesheet" href="/console.css">
    <script type="importmap">${IMPORT_MAP}</script>
    <script type="module" src="/page/main.js"></script>
  </head>
  <body>
    <noscript>The Coatcheck console needs JavaScript.</noscript>
    <div id="app"></div>
  </body>
</html>
`;

const ICON = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32">
  <rect width="32" height="32" rx="7" fill="#0172ad"/>
  <path d="M13 10.5a3 3 0 1 1 3 3V16L6 23.5h20L16 16" fill="none" stroke="#fff" stroke-width="2"
    stroke-linecap="round" stroke-linejoin="round"/>
</svg>
`;

/** Reads all assets, by path. No request path is ever looked up on disk. */
export async function loadAssets(): Promise<ReadonlyMap<string, Asset>> {
  const assets = new Map<string, Asset>([
    ["/", { type: "text/html", body: INDEX }],
    ["/icon.svg", { type: "image/svg+xml", body: ICON }],
    ["/console.css", { type: "text/css", body: STYLE }],
    ["/lib/pico.css", { type: "text/css", body: readPackageFile(PICO) }],
  ]);
  for (const name of LIBRARIES) {
    assets.set(`/lib/${name}.js`, { type: SCRIPT, body: readPackageFile(name) });
  }
  const folder = new URL("page/", import.meta.url);
  for (const file of readdirSync(folder)) {
    const [, name, extension] = /^([\w-]+)\.(js|ts|tsx)$/.exec(file) ?? [];
    if (name === undefined) continue;
    const text = readFileSync(new URL(file, folder), "utf8");
    const body = extension === "js" ? text : await compile(text);
    assets.set(`/page/${name}.js`, { type: SCRIPT, body });
  }
  return assets;
}

function readPackageFile(specifier: string): string {
  return readFileSync(createRequire(import.meta.url).resolve(specifier), "utf8");
}

/** Compiles a module of the page in a clone that runs from source. A build has only JavaScript. */
async function compile(source: string): Promise<string> {
  // eslint-disable-next-line import-x/no-extraneous-dependencies -- `npm run coatcheck` installs it.
  const { transform } = await import("esbuild");
  const options = { loader: "tsx", jsx: "automatic", jsxImportSource: "preact" } as const;
  return (await transform(source, options)).code;
}
