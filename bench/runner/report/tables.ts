import { formatText } from "../../../scripts/format-text.ts";
import type { Figure, Table } from "../scenario.ts";

/**
 * One row of a table, with a figure for each column. A figure that was not measured is undefined.
 */
export interface Row {
  readonly label: string;
  readonly cells: readonly (Figure | undefined)[];
}

/** Looks up the figures of a table. Rows without any figure, as in a quick run, are left out. */
export function rowsOf({ rows, columns }: Table, figures: readonly Figure[]): Row[] {
  return Object.entries(rows)
    .map(([key, label]) => ({
      label,
      cells: Object.values(columns).map((pattern) =>
        figures.find(({ name }) => name === pattern.replace("*", key)),
      ),
    }))
    .filter(({ cells }) => cells.some((figure) => figure !== undefined));
}

export async function formatMarkdown(text: string): Promise<string> {
  return await formatText("README.md", text);
}

export function markdownTable(
  head: readonly string[],
  rows: readonly (readonly string[])[],
): string {
  return [head, head.map(() => "---"), ...rows]
    .map((cells) => `| ${cells.join(" | ")} |`)
    .join("\n");
}
