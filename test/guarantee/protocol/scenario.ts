/*
 * A page is a play in text, after the datadriven tests of etcd-io/raft: a line that says what
 * happens, perhaps some lines that belong to it, `----`, and what must come of it, up to a blank
 * line. Lines that begin with `#` are for the reader. docs/protocol/conformance.md has the grammar.
 */

/** One thing that happens. */
export interface Step {
  /** The line of the directive in the file, from 1. */
  readonly line: number;
  readonly directive: string;
  readonly body: readonly string[];
}

/** One page as it stands in its file. */
export interface Page {
  /** The rules that the page shows, as `P-07`. */
  readonly rules: readonly string[];
  readonly steps: readonly Step[];
  /** The lines before each step that are not part of it; the last are those behind all steps. */
  readonly between: readonly (readonly string[])[];
}

const END_OF_INPUT = "----";

/** Reads a page. Throws where a line stands where none may. */
export function parsePage(text: string): Page {
  const lines = text.replace(/\n$/, "").split("\n");
  const steps: Step[] = [];
  const between: string[][] = [[]];
  for (let at = 0; at < lines.length; at += 1) {
    const line = lines[at] ?? "";
    if (line === "" || line.startsWith("#")) {
      between.at(-1)?.push(line);
      continue;
    }
    const end = lines.indexOf(END_OF_INPUT, at);
    const blank = lines.indexOf("", at);
    const after = blank < 0 ? lines.length : blank;
    if (end < 0 || end > after) {
      throw new Error(`Line ${at + 1} has no ${END_OF_INPUT} after it: ${line}`);
    }
    const body = lines.slice(at + 1, end).map((each) => each.trim());
    steps.push({ line: at + 1, directive: line, body });
    between.push([]);
    at = after - 1;
  }
  const head = (between[0] ?? []).map((line) => line.replace(/^# ?/, ""));
  return {
    rules: head
      .filter((line) => line.startsWith("Rules:"))
      .flatMap((line) => line.match(/P-\d+/g) ?? []),
    steps,
    between,
  };
}

/** Writes a page with what came of its steps in place of what was expected. */
export function formatPage(page: Page, outputs: readonly (readonly string[])[]): string {
  const lines = page.steps.flatMap(({ directive, body }, index) => [
    ...(page.between[index] ?? []),
    directive,
    ...body.map((line) => `  ${line}`),
    END_OF_INPUT,
    ...(outputs[index] ?? []),
  ]);
  return [...lines, ...(page.between.at(-1) ?? [])].join("\n").trimEnd().concat("\n");
}
