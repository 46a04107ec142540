// Generates the SDK's API reference from its doc comments with TypeDoc, one page per entry point.

import { rmSync } from "node:fs";
import { basename, join } from "node:path";

import { Application, Converter, type Reflection, ReflectionKind } from "typedoc";
import { MarkdownPageEvent, type PluginOptions } from "typedoc-plugin-markdown";

import { ROOT } from "./run-tool.ts";

/** The folder of the generated pages, relative to the root that they are written under. */
export const SDK_REFERENCE = "docs/sdk/api";

const LAYOUT: PluginOptions = {
  hidePageHeader: true,
  hideBreadcrumbs: true,
  expandObjects: true,
  expandParameters: true,
  parametersFormat: "table",
  classPropertiesFormat: "table",
  interfacePropertiesFormat: "table",
  propertyMembersFormat: "table",
  typeAliasPropertiesFormat: "table",
  typeDeclarationFormat: "table",
  tableColumnSettings: {
    hideDefaults: true,
    hideInherited: true,
    hideModifiers: true,
    hideOverrides: true,
    hideSources: true,
  },
};

const REPETITIONS = [
  // Parameter tables and return types without a description only repeat the signature.
  /^#+ (?:Type )?Parameters\n\n\| (?:Type )?Parameter (?:\| Type )?\|\n(?:\|.*\n)+\n?/gm,
  /^#+ (?:Returns|Inherited from|Overrides)\n\n.*\n(?=\n#|\n\*\*\*|(?![\s\S]))\n?/gm,
  // Every adapter re-exports the shared types, which have their own page.
  /^## References\n\n(?:### \w+\n\nRe-exports .*\n\n?(?:\*\*\*\n\n)?)+/gm,
  /^\*\*\*\n\n/gm,
];

/** Writes the pages under `root`. Returns an error message if TypeDoc fails. */
export async function writeSdkReference(root: string): Promise<string | undefined> {
  const out = join(root, SDK_REFERENCE);
  const app = await Application.bootstrapWithPlugins({
    ...LAYOUT,
    plugin: ["typedoc-plugin-markdown"],
    tsconfig: join(ROOT, "client/tsconfig.json"),
    entryPoints: [join(ROOT, "client/src/index.ts"), join(ROOT, "client/src/adapters/*.ts")],
    out,
    name: "SDK API",
    router: "module",
    readme: "none",
    logLevel: "Warn",
    disableSources: true,
    excludeExternals: true,
    skipErrorChecking: true,
    validation: { notExported: false },
    sort: ["source-order"],
    groupOrder: ["Functions", "Classes", "Interfaces", "*"],
  });
  app.converter.on(Converter.EVENT_RESOLVE, (_context, reflection) => {
    rename(reflection);
  });
  app.renderer.on(MarkdownPageEvent.END, (page) => {
    page.contents = tidy(page.contents ?? "");
  });
  const project = await app.convert();
  if (project !== undefined) {
    app.validate(project);
    rmSync(out, { recursive: true, force: true });
    await app.generateOutputs(project);
  }
  const isClean = !app.logger.hasErrors() && !app.logger.hasWarnings();
  return isClean ? undefined : "TypeDoc reported problems in the SDK's doc comments.\n";
}

function rename(reflection: Reflection): void {
  if (reflection.name === "__namedParameters") reflection.name = "options";
  if (!reflection.kindOf(ReflectionKind.Module)) return;
  reflection.name = reflection.name === "index" ? "client" : basename(reflection.name);
}

function tidy(page: string): string {
  const text = REPETITIONS.reduce((rest, repetition) => rest.replaceAll(repetition, ""), page);
  const titled = text.replace(/^# ([a-z]+)$/m, (_title, name: string) => `# ${titleOf(name)}`);
  return `<!-- npm run generate writes this page from client/src. -->\n\n${titled.trimEnd()}\n`;
}

function titleOf(module: string): string {
  if (module === "common") return "Exports that the framework adapters share";
  return module === "client" ? "`@coatcheck/client`" : `\`@coatcheck/client/${module}\``;
}
