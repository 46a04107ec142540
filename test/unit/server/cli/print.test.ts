import { createPrinter } from "#server/cli/common/print.ts";
import { expect, it, onTestFinished, vi } from "vitest";

const ROW = { id: "1", one: "a".repeat(10), two: "b", three: "c", none: "", four: "d".repeat(30) };

function printedAt(columns: number, row = ROW): string {
  const { isTTY, columns: before } = process.stdout;
  const log = vi.spyOn(console, "log").mockReturnValue();
  onTestFinished(() => {
    log.mockRestore();
    Object.assign(process.stdout, { isTTY, columns: before });
  });
  Object.assign(process.stdout, { isTTY: true, columns });
  createPrinter(false).list([], [row], {
    columns: ["id"],
    details: ["one", "two", "three", "none", "four"],
  });
  return log.mock.calls.join("\n");
}

it.each([
  [80, /^ID +ONE +TWO +THREE +FOUR\n1 .*d$/],
  [40, /^ID +ONE +TWO +THREE\n1 .*c\nWiden .* to see four\.$/],
  [20, /^id +1\none +a+\ntwo +b\nthree +c\nfour +d+$/],
])("lays out a list for a terminal of %i columns", (columns, layout) => {
  expect(printedAt(columns)).toMatch(layout);
});

it.each([80, 200])("shortens a long detail in a terminal of %i columns", (columns) => {
  const printed = printedAt(columns, { ...ROW, one: "a".repeat(500), two: "b".repeat(500) });

  expect(printed).toMatch(/ a{39}….* b{39}…/s);
  expect(printed.startsWith("id")).toBe(columns === 80);
});
