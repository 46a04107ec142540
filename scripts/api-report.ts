// One API Extractor report per package, in api/. Entry points other than the main one appear as
// namespaces, so that a type they share is listed once.

import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { Extractor, ExtractorConfig, ExtractorLogLevel } from "@microsoft/api-extractor";

import { WORKSPACES } from "./release/manifests.ts";
import { ROOT, runTool } from "./run-tool.ts";

/** Relative to the output root. */
export const API_REPORTS = "api";

const NOISE = [
  // Release tags and notes about missing comments.
  /^ *\/\/(?!.*@deprecated).*\n/gm,
  // The overloads that every method of a gRPC client has.
  /^ +\w+\(request: \w+, metadata\??: .*\n/gm,
  // No exported function accepts this option, and it would pull in the whole store.
  /^ +readonly createStore\?: [^]*?=> Store;\n/gm,
];

/** Builds the packages and writes their reports under `root`. Returns an error message on failure. */
export function writeApiReports(root: string): string | undefined {
  const build = runTool("tsc", ["--build", ...WORKSPACES]);
  if (!build.ok) return build.output;
  mkdirSync(join(root, API_REPORTS), { recursive: true });
  for (const workspace of WORKSPACES) {
    // API Extractor bundles only files of the entry point's own package.
    const scratch = join(ROOT, workspace, "dist", `api-report-${process.pid}`);
    mkdirSync(scratch);
    try {
      const heading = `// The public API of @coatcheck/${workspace}. npm run generate writes this file.`;
      const report = `${heading}\n\n${tidy(extract(workspace, scratch))}\n`;
      writeFileSync(join(root, API_REPORTS, `${workspace}.txt`), report);
    } catch (error) {
      return `Cannot report the API of ${workspace}: ${String(error)}\n`;
    } finally {
      rmSync(scratch, { recursive: true });
    }
  }
  return undefined;
}

function extract(workspace: string, scratch: string): string {
  const packageJsonFullPath = join(ROOT, workspace, "package.json");
  const entry = join(scratch, "entry.d.ts");
  writeFileSync(entry, reexports(packageJsonFullPath));
  const compilerOptions = {
    module: "nodenext",
    target: "es2025",
    types: ["node"],
    strict: true,
    skipLibCheck: true,
  };
  const config = ExtractorConfig.prepare({
    packageJsonFullPath,
    configObjectFullPath: undefined,
    configObject: {
      projectFolder: join(ROOT, workspace),
      mainEntryPointFilePath: entry,
      newlineKind: "lf",
      compiler: { overrideTsconfig: { compilerOptions, files: [entry] } },
      apiReport: {
        enabled: true,
        includeForgottenExports: true,
        reportFileName: "report",
        reportFolder: scratch,
        reportTempFolder: scratch,
      },
      messages: { compilerMessageReporting: { default: { logLevel: ExtractorLogLevel.Error } } },
    },
  });
  const errors: string[] = [];
  Extractor.invoke(config, {
    messageCallback: (message) => {
      if (message.logLevel === ExtractorLogLevel.Error)
        errors.push(message.formatMessageWithLocation(ROOT));
      message.handled = true;
    },
  });
  if (errors.length > 0) throw new Error(errors.join("\n"));
  return readFileSync(join(scratch, "report.api.md"), "utf8");
}

/** A module that exports every public, typed entry point of a manifest. */
function reexports(manifest: string): string {
  const { exports } = JSON.parse(readFileSync(manifest, "utf8")) as {
    exports: Record<string, string | { types: string }>;
  };
  const lines = Object.entries(exports).map(([path, target]) => {
    if (typeof target === "string" || path.startsWith("./internal/")) return "";
    const file = target.types.replace(/^\.\/dist\/(.*)\.d\.ts$/, "../$1.js");
    return `export * ${path === "." ? "" : `as ${path.slice(2)} `}from "${file}";\n`;
  });
  return lines.join("");
}

/** Keeps the declarations, without the Markdown frame and the lines that `NOISE` matches. */
function tidy(report: string): string {
  const code = report.slice(report.indexOf("```ts") + "```ts".length, report.lastIndexOf("```"));
  const declarations = NOISE.reduce((text, noise) => text.replaceAll(noise, ""), code);
  return reachable(declarations.trim().split(/\n{2,}/)).join("\n\n");
}

/** The exported declarations and those that they mention, directly or not. */
function reachable(declarations: readonly string[]): string[] {
  const byName = new Map<string, string[]>();
  for (const text of declarations) {
    const [, name = ""] = /^(?:declare )?(?:abstract )?\w+ (\w+)/m.exec(text) ?? [];
    byName.set(name, [...(byName.get(name) ?? []), text]);
  }
  const included = new Set(
    declarations.filter((text) => /^(?:export |declare namespace (?!coatcheck_v1_))/m.test(text)),
  );
  // The loop also visits the entries that it adds.
  for (const text of included) {
    for (const word of text.match(/\w+/g) ?? []) {
      for (const mentioned of byName.get(word) ?? []) included.add(mentioned);
    }
  }
  return declarations.filter((text) => included.has(text));
}
