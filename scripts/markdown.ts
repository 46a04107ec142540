export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  return [header, header.map(() => "---"), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`)
    .join("\n");
}

/** Formats inline code. */
export function code(text: string): string {
  return `\`${text}\``;
}

/** Escapes the characters that Markdown would take for a tag or emphasis, except in inline code. */
export function prose(text: string): string {
  return text.replaceAll(/`[^`]*`|[<*]/g, (match) => (match.length === 1 ? `\\${match}` : match));
}
