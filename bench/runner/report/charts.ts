import { drawSvg } from "../../../test/kit/telemetry/draw-svg.ts";
import type { Findings, Plot, Table } from "../scenario.ts";
import { median } from "../statistics.ts";
import { formatNumber } from "./format.ts";
import { type Row, rowsOf } from "./tables.ts";

/** A Vega-Lite specification. */
type Chart = Readonly<Record<string, unknown>> & {
  readonly title: { readonly text: string; readonly subtitle?: string };
};

const WIDTH = 440;
const OUR_COLOR = "#4292c6";
const OTHER_COLOR = "#c7ccd1";

/** Lists a scenario's charts: a bar chart for each table that asks for one, then its line plots. */
export function chartsOf(tables: readonly Table[], { figures, plots = [] }: Findings): Chart[] {
  const bars = tables.flatMap((table) => {
    const rows = rowsOf(table, figures);
    const [axisTitle = ""] = Object.keys(table.columns);
    return table.chart === undefined || rows.length === 0
      ? []
      : [barChart(table.chart, axisTitle, rows)];
  });
  return [...bars, ...plots.map(lineChart)];
}

/** Draws a chart as SVG. */
export async function draw(chart: Chart): Promise<string> {
  return await drawSvg({ ...chart, padding: 12 });
}

function barChart(title: string, axisTitle: string, rows: readonly Row[]): Chart {
  const values = rows.map(({ label, cells: [figure] }) => {
    const samples = figure?.samples ?? [];
    return {
      row: label.replaceAll("`", ""),
      color: label.includes("Coatcheck") ? OUR_COLOR : OTHER_COLOR,
      median: median(samples),
      least: Math.min(...samples),
      most: Math.max(...samples),
      label: formatNumber(median(samples)),
    };
  });
  const x = { type: "quantitative", title: axisTitle, axis: { tickCount: 6 } } as const;
  const color = { field: "color", type: "nominal", scale: null } as const;
  return {
    title: {
      text: title,
      subtitle: "Bars and numbers show the median. Lines span the slowest to the fastest round.",
    },
    width: WIDTH,
    view: { stroke: null },
    data: { values },
    encoding: {
      y: { field: "row", type: "nominal", sort: null, title: null, axis: { labelLimit: 480 } },
    },
    layer: [
      { mark: "bar", encoding: { x: { ...x, field: "median" }, color } },
      { mark: "rule", encoding: { x: { ...x, field: "least" }, x2: { field: "most" } } },
      {
        mark: { type: "text", align: "left", dx: 4 },
        encoding: { x: { ...x, field: "most" }, text: { field: "label" } },
      },
    ],
  };
}

function lineChart({ title, x, y, points }: Plot): Chart {
  function axis(field: string, { title, log = false }: Plot["x"]) {
    return { field, title, type: "quantitative", scale: { type: log ? "log" : "linear" } } as const;
  }
  // A zero on a logarithmic axis would flatten all other points.
  const values = points.filter(
    (point) => (x.log !== true || point.x > 0) && (y.log !== true || point.y > 0),
  );
  return {
    title: { text: title },
    width: WIDTH,
    height: 240,
    data: { values },
    mark: { type: "line", point: true },
    encoding: {
      x: axis("x", x),
      y: axis("y", y),
      color: {
        field: "series",
        type: "nominal",
        sort: null,
        title: null,
        legend: { labelLimit: 300 },
      },
    },
  };
}
