import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import ts from "typescript";

import { ROOT, startChild, type Child } from "../process/child.ts";
import type { SourceFile } from "./files.ts";

/** A complete example program from the documentation. */
export interface Snippet {
  /** The location of the snippet, as `path:line`. */
  readonly location: string;
  readonly code: string;
}

const MARKED = /^<!-- test: readme -->\n\n?```ts\n([\s\S]*?)^```$/gm;

/** The TypeScript blocks of a document that are marked as complete programs. */
export function snippetsOf({ path, text }: SourceFile): Snippet[] {
  return [...text.matchAll(MARKED)].map(({ 0: block, 1: code = "", index }) => {
    const line = text.slice(0, index + block.indexOf("```")).split("\n").length;
    return { location: `${path}:${line}`, code };
  });
}

/**
 * A temporary npm package that holds one module per snippet. It imports the Coatcheck packages by
 * name, as a user's project would.
 */
export class SnippetPackage implements Disposable {
  readonly #folder = mkdtempSync(join(tmpdir(), "coatcheck-snippets-"));
  readonly #files: readonly string[];
  readonly #children: Child[] = [];

  constructor(snippets: readonly Snippet[]) {
    symlinkSync(join(ROOT, "node_modules"), join(this.#folder, "node_modules"));
    writeFileSync(join(this.#folder, "package.json"), '{ "type": "module" }');
    this.#files = snippets.map(({ code }, index) => {
      const file = join(this.#folder, `snippet-${index}.ts`);
      // The empty export makes TypeScript treat a snippet without imports as a module.
      writeFileSync(file, `${code}\nexport {};\n`);
      return file;
    });
  }

  /** Returns each snippet's compiler errors, under the options of our own sources. */
  typeErrors(): string[][] {
    const config = ts.readConfigFile(join(ROOT, "tsconfig.json"), (path) => ts.sys.readFile(path));
    const { compilerOptions } = config.config as { compilerOptions: Record<string, unknown> };
    const { options, errors } = ts.convertCompilerOptionsFromJson(
      {
        ...compilerOptions,
        composite: false,
        noEmit: true,
        // A snippet may declare a variable that only the surrounding prose refers to.
        noUnusedLocals: false,
        noUnusedParameters: false,
      },
      this.#folder,
    );
    if (errors.length > 0) throw new Error(errors.map(messageOf).join("\n"));
    const program = ts.createProgram(this.#files, options);
    return this.#files.map((path) => {
      const file = program.getSourceFile(path);
      return [
        ...program.getSyntacticDiagnostics(file),
        ...program.getSemanticDiagnostics(file),
      ].map(messageOf);
    });
  }

  /** Runs a snippet in a child process. */
  start(index: number): Child {
    const child = startChild(this.#files[index] ?? `There is no snippet ${index}`);
    this.#children.push(child);
    return child;
  }

  [Symbol.dispose](): void {
    for (const child of this.#children) child.kill().catch(() => undefined);
    rmSync(this.#folder, { recursive: true });
  }
}

function messageOf({ messageText, file, start = 0 }: ts.Diagnostic): string {
  const line = (file?.getLineAndCharacterOfPosition(start).line ?? 0) + 1;
  return `line ${line}: ${ts.flattenDiagnosticMessageText(messageText, "\n")}`;
}
