import ts from "typescript";

import { ROOT } from "../../kit/process/child.js";
import { CURRENT, type Build } from "./build.js";

/** The parsed files of TypeScript's library and of dependencies, which all programs share. */
const dependencies = new Map<string, ts.SourceFile | undefined>();

/**
 * Loads `files` with this repository's strict compiler options. The current packages resolve to
 * their built declarations, and those of a release to its sources.
 */
export function createProgram(
  build: Build,
  files: readonly string[],
  overrides: ts.CompilerOptions = {},
): ts.Program {
  const read = ts.readConfigFile(`${ROOT}tsconfig.json`, (path) => ts.sys.readFile(path));
  const { options } = ts.parseJsonConfigFileContent(read.config, ts.sys, ROOT);
  const all = {
    ...options,
    ...(build === CURRENT && { customConditions: [] }),
    composite: false,
    noEmit: true,
    ...overrides,
  };
  const host = ts.createCompilerHost(all);
  return ts.createProgram(files, all, {
    ...host,
    getSourceFile: (path, ...rest) => {
      if (!path.includes("/node_modules/")) return host.getSourceFile(path, ...rest);
      if (!dependencies.has(path)) dependencies.set(path, host.getSourceFile(path, ...rest));
      return dependencies.get(path);
    },
  });
}

/** The compiler's errors in the program's root files, as text. */
export function typeErrors(program: ts.Program): string {
  const diagnostics = program.getRootFileNames().flatMap((name) => {
    const file = program.getSourceFile(name);
    return [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)];
  });
  return ts.formatDiagnostics(diagnostics, ts.createCompilerHost({}));
}
