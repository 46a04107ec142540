import { drawSvg } from "../../fixtures/draw-svg.js";
import type { Figure, Findings, Plot } from "../core/scenario.js";
import { median } from "../core/statistics.js";
import { formatNumber } from "./format.js";

/** A picture of results, as a specification of Vega-Lite. */
type Chart = Readonly<Record<string, unknown>> & { readonly title: string };

const WIDTH = 440;
const SIDES = {
  field: "side",
  type: "nominal",
  sort: null,
  title: null,
  axis: { labelLimit: 360 },
} as const;

/** Lists a scenario's charts: its rates and CPU times where it has several sides, then its own plots. */
export function chartsOf({ figures, plots = [] }: Findings): Chart[] {
  const rates = figures.filter(({ unit }) => unit === "/s");
  const times = figures.flatMap(({ name, unit, samples }) => {
    const [side, process] = name.split(": CPU of ");
    return process === undefined || unit !== "µs" ? [] : [{ side, process, us: median(samples) }];
  });
  return [
    ...(rates.length > 1 ? [rateChart(rates)] : []),
    ...(new Set(times.map(({ side }) => side)).size > 1 ? [cpuChart(times)] : []),
    ...plots.map(lineChart),
  ];
}

/** Draws a chart as SVG. */
export async function draw(chart: Chart): Promise<string> {
  return await drawSvg({ ...chart, padding: 12 });
}

function rateChart(rates: readonly Figure[]): Chart {
  const values = rates.map(({ name, samples }) => ({
    side: name,
    median: median(samples),
    least: Math.min(...samples),
    most: Math.max(...samples),
    label: formatNumber(median(samples)),
  }));
  const x = {
    type: "quantitative",
    title: "a second",
    axis: { tickCount: 6 },
  } as const;
  return {
    title: "Rate: median, least and most",
    width: WIDTH,
    view: { stroke: null },
    data: { values },
    encoding: { y: SIDES },
    layer: [
      { mark: { type: "bar", color: "#9ecae9" }, encoding: { x: { ...x, field: "median" } } },
      { mark: "rule", encoding: { x: { ...x, field: "least" }, x2: { field: "most" } } },
      {
        mark: { type: "text", align: "left", dx: 4 },
        encoding: { x: { ...x, field: "most" }, text: { field: "label" } },
      },
    ],
  };
}

function cpuChart(values: readonly object[]): Chart {
  return {
    title: "CPU time for one operation",
    width: WIDTH,
    data: { values: values.map((value, order) => ({ ...value, order })) },
    mark: "bar",
    encoding: {
      y: SIDES,
      x: { field: "us", type: "quantitative", title: "µs", axis: { tickCount: 6 } },
      color: { field: "process", type: "nominal", sort: null, title: null },
      order: { field: "order", type: "quantitative" },
    },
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
    title,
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
