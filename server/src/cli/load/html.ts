import { existsSync, rmSync, writeFileSync } from "node:fs";
import { extname } from "node:path";

import { describeFileError } from "../../base/files.ts";
import { redact } from "../../base/sanitize.ts";
import { CommandError, EXIT } from "../common/exit.ts";

const OPTIONS = /(?<=transparent;">)[^<]*/;
const CALLS = /(?<=const rawData = )[^\n]*(?=;\n)/;
const ROW = /<td>([^]*?)<\/td>\s*<td>(\d+)<\/td>\s*<td>([\d.]+ %)<\/td>/g;

/**
 * ghz prints a run in only one format, so this reads the figures of its JSON report from its HTML
 * report. It also returns the page without the requests and the metadata, which hold the secrets,
 * and with the target's error messages escaped, which ghz inserts as markup.
 */
export function readHtml(page: string): object {
  // Only error messages can imitate the page's markup, and their table is the last one.
  const end = page.lastIndexOf("</tbody>");
  const heading = page.indexOf("<h3>Errors</h3>");
  const start = heading < 0 ? end : page.indexOf("<tbody>", heading) + "<tbody>".length;
  const [head, tail] = [page.slice(0, start), page.slice(end)];
  const options = JSON.parse(OPTIONS.exec(tail)?.[0] ?? "") as {
    metadata?: Record<string, string>;
  };
  const key = options.metadata?.["authorization"]?.replace(/^Bearer /, "");
  function clean(message: string): string {
    return redact(key === undefined ? message : message.replaceAll(key, "[redacted]"));
  }
  const errors = [...page.slice(start, end).matchAll(ROW)];
  const calls = JSON.parse(CALLS.exec(tail)?.[0] ?? "") as { error: string }[] | null;
  for (const call of calls ?? []) call.error = clean(call.error);
  const rows = errors.map(
    ([, message = "", count, share]) =>
      `<tr><td>${escape(clean(message))}</td><td>${count}</td><td>${share}</td></tr>`,
  );
  const shown = JSON.stringify({ ...options, data: undefined, metadata: undefined }, undefined, 2);
  const [, count, time, unit] =
    /<td>(\d+)<\/td>[^]*?<td>([\d.]+) (\w+)<\/td>/.exec(head) ?? ([] as string[]);
  const statuses = head.slice(head.indexOf("<h3>Status distribution</h3>")).matchAll(ROW);
  return {
    count: Number(count),
    total: Number(time) * ({ s: 1e9, ms: 1e6 }[unit ?? ""] ?? 1),
    statusCodeDistribution: countsOf([...statuses]),
    errorDistribution: countsOf(errors),
    details: calls,
    html:
      head +
      rows.join("\n") +
      tail
        .replace(OPTIONS, () => escape(shown))
        .replace(CALLS, () => JSON.stringify(calls).replaceAll("<", "\\u003c")),
  };
}

function countsOf(rows: readonly string[][]): Record<string, number> {
  return Object.fromEntries(rows.map(([, name = "", count]) => [name, Number(count)]));
}

function escape(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
}

/** Writes the report of the ghz process `index`. Without a page, it only checks that it could. */
export function writeHtml(first: string, index: number, page?: string): void {
  const stem = first.slice(0, first.length - extname(first).length);
  const path = index === 0 ? first : `${stem}-${index + 1}${extname(first)}`;
  try {
    const isProbe = page === undefined && !existsSync(path);
    writeFileSync(path, page ?? "", { flag: page === undefined ? "a" : "w" });
    if (isProbe) rmSync(path);
  } catch (error) {
    const code = page === undefined ? EXIT.usage : EXIT.failed;
    throw new CommandError(code, `Cannot write ${path} ${describeFileError(error)}`);
  }
}
