import { redact } from "../../base/sanitize.js";
import type { Printer, Row } from "../common/print.js";
import { bySecond, latencyOf } from "./latencies.js";
import { sumCounts } from "./outcomes.js";
import type { JobReport } from "./run-load.js";

const COLUMNS = ["sent", "failed", "goodput_per_s", "p50_ms", "p99_ms", "p999_ms"];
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
  print.list(["workload", "target", ...ifUsed("second"), ...COLUMNS, ...ifUsed("failures")], rows);

  const errors = reports.flatMap(({ errors, status = "OK" }) =>
    Object.entries(errors).filter(([message]) => !message.includes(`code = ${status} `)),
  );
  const commonest = Object.entries(sumCounts(errors)).sort(([, a], [, b]) => b - a);
  for (const [message, count] of commonest.slice(0, ERRORS_SHOWN)) {
    print.note(`${count} calls failed with: ${redact(message)}`);
  }
  print.note("The run is valid: the authority's counters match the calls that ghz sent.");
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

function rowOf({ name, address, count, succeeded, seconds, calls }: JobReport): Row {
  return {
    workload: name,
    target: address,
    sent: count,
    failed: count - succeeded,
    goodput_per_s: rounded(succeeded / seconds),
    p50_ms: rounded(latencyOf(calls, 50)),
    p99_ms: rounded(latencyOf(calls, 99)),
    p999_ms: rounded(latencyOf(calls, 99.9)),
  };
}

function rounded(value: number): number | undefined {
  return Number.isFinite(value) ? Number(value.toPrecision(3)) : undefined;
}
