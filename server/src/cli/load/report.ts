import { redact } from "../../base/sanitize.ts";
import { type Printer, type Row, warn } from "../common/print.ts";
import { bySecond, latencyOf } from "./latencies.ts";
import { sumCounts } from "./outcomes.ts";
import type { JobReport } from "./run-load.ts";
import { BATCH_ITEMS } from "./workloads.ts";

const COLUMNS = ["sent", "failed", "goodput_per_s"];
const LATENCIES = ["p50_ms", "p99_ms", "p999_ms"];
/** The share of failures in one ghz process from which the target counts as overloaded. */
const OVERLOAD_SHARE = 0.01;
const ERRORS_SHOWN = 3;

/** Prints a row for each ghz process, and for `stepped` also one for each second. */
export function printReports(reports: readonly JobReport[], print: Printer): void {
  const rows = reports.flatMap((report) => [
    totalRow(report),
    ...(report.name === "stepped" ? secondRows(report) : []),
  ]);
  function ifUsed(column: string): string[] {
    return rows.some((row) => String(row[column] ?? "") !== "") ? [column] : [];
  }
  const counts = [...ifUsed("second"), ...COLUMNS, ...ifUsed("failed_items")];
  print.list(["workload", "target", ...counts, ...LATENCIES, ...ifUsed("failures")], rows);

  const errors = reports.flatMap(({ errors, status = "OK" }) =>
    Object.entries(errors).filter(([message]) => !message.includes(`code = ${status} `)),
  );
  const commonest = Object.entries(sumCounts(errors)).sort(([, a], [, b]) => b - a);
  for (const [message, count] of commonest.slice(0, ERRORS_SHOWN)) {
    print.note(`${count} calls failed with: ${redact(message)}`);
  }
  print.note(
    warnOfOverload(reports)
      ? "The target was overloaded or could not reach Redis. Its counters show no wrong result."
      : "The run is valid: the authority's counters match the calls that ghz sent.",
  );
}

/** Warns on standard error, which `--json` leaves in use, and returns whether it did. */
export function warnOfOverload(reports: readonly JobReport[]): boolean {
  const overloaded = reports.filter((each) => 1 - goodCalls(each) / each.count >= OVERLOAD_SHARE);
  for (const report of overloaded) {
    const percent = Math.floor(1000 - (1000 * goodCalls(report)) / report.count) / 10;
    warn(
      `${percent} % of ${report.name} failed at ${report.address}, which was overloaded, applied a rate limit or could not reach Redis.`,
    );
  }
  return overloaded.length > 0;
}

/** A batch counts by the share of its items that succeeded. */
function goodCalls({ succeeded, failedItems = 0 }: JobReport): number {
  return Math.max(0, succeeded - failedItems / BATCH_ITEMS);
}

function totalRow(report: JobReport): Row {
  const failures = Object.entries(report.statuses)
    .filter(([status]) => status !== (report.status ?? "OK"))
    .map(([status, count]) => `${status} ${count}`);
  return { ...rowOf(report), failures };
}

function secondRows(report: JobReport): Row[] {
  return bySecond(report.calls).map((calls, index) => {
    const succeeded = calls.filter(({ isOk }) => isOk).length;
    const row = rowOf({ ...report, calls, count: calls.length, succeeded, seconds: 1 });
    return { ...row, second: index + 1 };
  });
}

function rowOf(report: JobReport): Row {
  const { name, address, count, succeeded, seconds, calls } = report;
  return {
    workload: name,
    target: address,
    sent: count,
    failed: count - succeeded,
    goodput_per_s: rounded(goodCalls(report) / seconds),
    failed_items: report.failedItems,
    p50_ms: rounded(latencyOf(calls, 50)),
    p99_ms: rounded(latencyOf(calls, 99)),
    p999_ms: rounded(latencyOf(calls, 99.9)),
  };
}

function rounded(value: number): number | undefined {
  return Number.isFinite(value) ? Number(value.toPrecision(3)) : undefined;
}
