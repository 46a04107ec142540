import type { Duration, Revision, Timestamp } from "@coatcheck/proto";
import type Table from "cli-table3";

import { require } from "../../base/require.ts";
import { printable, printableJson } from "../../base/sanitize.ts";
import { queueConsole, stderr, stdout } from "../../telemetry/output.ts";

/** One row of output, used for both tables and JSON. */
export type Row = Readonly<Record<string, Cell>>;

type Cell = string | number | boolean | readonly string[] | undefined;

/** The columns of a table that has to fit a terminal. */
interface CompactColumns {
  readonly columns: readonly string[];
  /**
   * Further columns, the most useful first. Their long values are shortened, and those that are
   * empty or do not fit are omitted.
   */
  readonly details: readonly string[];
}

export interface Printer {
  /**
   * Prints a list as a table or a JSON array. Scripts depend on the order of `columns`, so add new
   * ones at the end. In a terminal, `compact` replaces them.
   */
  list(columns: readonly string[], rows: readonly Row[], compact?: CompactColumns): void;
  /** Prints a single record as a two-column table or a JSON object. */
  one(row: Row): void;
  /** Prints one item of a stream as a line of text or a line of JSON. */
  line(row: object, text: string): void;
  /** Prints a remark for the operator. With `--json`, it prints nothing. */
  note(sentence: string): void;
}

const BORDERS = [
  ...["top", "top-mid", "top-left", "top-right", "left", "left-mid", "mid", "mid-mid"],
  ...["bottom", "bottom-mid", "bottom-left", "bottom-right", "right", "right-mid"],
];
const BORDERLESS = {
  chars: { ...Object.fromEntries(BORDERS.map((name) => [name, ""])), middle: "  " },
  style: { head: [], border: [], "padding-left": 0, "padding-right": 0 },
};

/** A printer on standard output. */
export function createPrinter(isJson: boolean): Printer {
  return isJson ? jsonPrinter : tablePrinter;
}

/** Prints a warning on standard error, also with `--json`. It does not change the exit code. */
export function warn(sentence: string): void {
  process.stderr.write(`Warning: ${printable(sentence)}\n`);
}

/** Warns that a revocation matched nothing, and quotes the values that may be mistyped. */
export function warnNoMatch(
  sessions: string,
  filters: Readonly<Record<string, string | undefined>>,
  note = "",
): void {
  const given = Object.entries(filters).flatMap(([name, value = ""]) =>
    value === "" ? [] : [`${name} ${JSON.stringify(value)}`],
  );
  warn(
    `No ${sessions} matched ${given.join(", ")}. Check each value, including its case and spaces. ${note}`.trimEnd(),
  );
}

/** Adapts a printer to a command that serves requests, which a slow reader must not stop. */
export function nonBlockingPrinter(printer: Printer): Printer {
  stdout.onDropped = (lines) => {
    stderr.write(`Dropped ${lines} lines of output, because stdout did not accept them\n`);
  };
  // A closed pipe is not an error, as in `coatcheck probe | head`.
  stdout.onClosed = () => process.exit(0);
  return {
    ...printer,
    line: (row, text) => {
      queueConsole();
      printer.line(row, text);
    },
    note: (sentence) => {
      queueConsole();
      printer.note(sentence);
    },
  };
}

const jsonPrinter: Printer = {
  list: (_columns, rows) => {
    console.log(printableJson(JSON.stringify(rows, undefined, 2)));
  },
  one: (row) => {
    console.log(printableJson(JSON.stringify(row, undefined, 2)));
  },
  line: (row) => {
    console.log(printableJson(JSON.stringify(row)));
  },
  note: () => undefined,
};

const tablePrinter: Printer = {
  list: (columns, rows, compact) => {
    if (rows.length === 0) {
      console.log("none");
      return;
    }
    if (compact === undefined || !(process.stdout.isTTY && process.stdout.columns > 0)) {
      console.log(render(tableOf(columns, rows, [])));
      return;
    }
    const nonEmptyDetails = compact.details.filter((name) =>
      rows.some((row) => formatCell(row[name]) !== "-"),
    );
    console.log(fitTerminal(compact.columns, rows, nonEmptyDetails));
  },
  one: (row) => {
    console.log(renderRecord(row));
  },
  line: (_row, text) => {
    console.log(printable(text));
  },
  note: (sentence) => {
    console.log(printable(sentence));
  },
};

/** A narrow terminal gets at least this many detail columns. */
const DETAILS_MIN = 3;

/** Drops the last details until the table fits. If it never does, prints one block per row. */
function fitTerminal(
  columns: readonly string[],
  rows: readonly Row[],
  details: readonly string[],
): string {
  for (
    let detailCount = details.length;
    detailCount >= Math.min(DETAILS_MIN, details.length);
    detailCount -= 1
  ) {
    const table = tableOf(columns, rows, details.slice(0, detailCount));
    if (table.indexOf("\n") > process.stdout.columns) continue;
    const hidden = details.slice(detailCount).join(", ");
    const hint = hidden === "" ? "" : `\nWiden the terminal or pass --json to see ${hidden}.`;
    return render(table) + hint;
  }
  return rows
    .map((row) =>
      renderRecord({
        ...Object.fromEntries(columns.map((name) => [name, row[name]])),
        ...Object.fromEntries(details.map((name) => [name, shorten(row[name])])),
      }),
    )
    .join("\n\n");
}

function renderRecord(row: Row): string {
  const fields = Object.entries(row).filter(([, value]) => formatCell(value) !== "-");
  return render(layOut(fields.map(([name, value]) => [name, formatCell(value, "\n")])));
}

function tableOf(
  columns: readonly string[],
  rows: readonly Row[],
  details: readonly string[],
): string {
  return layOut([
    [...columns, ...details].map((column) => column.toUpperCase()),
    ...rows.map((row) => [
      ...columns.map((column) => formatCell(row[column])),
      ...details.map((column) => shorten(row[column])),
    ]),
  ]);
}

/** Pads the cells. The library is slow to load, so it handles only line breaks and non-ASCII text. */
function layOut(rows: readonly string[][]): string {
  if (rows.flat().some((cell) => /[^ -~]/.test(cell))) {
    const table = new (require("cli-table3") as typeof Table)(BORDERLESS);
    for (const row of rows) table.push(row);
    return table.toString();
  }
  const widths = rows[0]?.map((_, at) =>
    rows.reduce((max, row) => Math.max(max, row[at]?.length ?? 0), 0),
  );
  return rows
    .map((row) => row.map((cell, at) => cell.padEnd(widths?.[at] ?? 0)).join("  "))
    .join("\n");
}

// Forty characters hold any IPv6 address.
const LONG_DETAIL = /^(.{39}).{2,}$/u;

function shorten(value: Cell): string {
  return formatCell(value).replace(LONG_DETAIL, "$1…");
}

function formatCell(value: Cell, separator = ", "): string {
  if (value === undefined || value.toString() === "") return "-";
  if (typeof value === "boolean") return value ? "yes" : "no";
  if (typeof value === "object") return value.map(printable).join(separator);
  return typeof value === "string" ? printable(value).replace(INSTANT, "$1 $2Z") : String(value);
}

// Tables show times in whole seconds, because milliseconds would make rows too wide.
const INSTANT = /^(\d{4}-\d\d-\d\d)T(\d\d:\d\d:\d\d)\.\d{3}Z$/;

function render(table: string): string {
  const lines = table.split("\n");
  return lines.map((line) => line.trimEnd()).join("\n");
}

/** The name of an enum's number, in lower case: `user_logout`. */
export function enumName(names: Readonly<Record<string, number>>, number: number): string {
  const found = Object.entries(names).find(([, value]) => value === number);
  return (found?.[0] ?? String(number)).toLowerCase();
}

/** Formats a timestamp as RFC 3339 with milliseconds. */
export function instantText(at: Timestamp | undefined): string {
  if (at === undefined) return "";
  return new Date(Number(at.seconds) * 1000 + at.nanos / 1_000_000).toISOString();
}

export function durationMs(duration: Duration | undefined): number | undefined {
  return duration === undefined
    ? undefined
    : Number(duration.seconds) * 1000 + duration.nanos / 1_000_000;
}

/** Formats a revision as `partition/generation-sequence`. */
export function revisionText(
  revision: Record<keyof Revision, number | bigint> | undefined,
): string {
  return revision === undefined
    ? ""
    : `${revision.partition}/${revision.generation}-${revision.sequence}`;
}
