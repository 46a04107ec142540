import type { Panel } from "../../../scripts/dashboard-panels.ts";
import { drawSvg } from "../../kit/telemetry/draw-svg.ts";

/** A point in a chart. Its value is null if Prometheus had no sample, which leaves a gap. */
export interface Point {
  readonly line: string;
  readonly second: number;
  readonly value: number | null;
}

/** The period of a fault, in seconds since the start of the run. */
export interface Episode {
  readonly title: string;
  readonly from: number;
  readonly to: number;
}

const AXES: Readonly<Record<Panel["unit"], object>> = {
  ops: { title: "per second" },
  s: { title: "seconds" },
  d: { title: "days" },
  short: { title: null, tickMinStep: 1, format: "d" },
  bytes: { title: "bytes", format: "~s" },
  percentunit: { title: null, format: "~%" },
};

/** Draws the panels as SVG, in the dashboard's order, with the faults shaded. */
export async function drawPanels(
  panels: ReadonlyMap<Panel, readonly Point[]>,
  episodes: readonly Episode[],
): Promise<string> {
  const x = { type: "quantitative", title: null, scale: { nice: false }, axis: { grid: false } };
  const faults = {
    data: { values: episodes },
    mark: { type: "rect", color: "#ececec" },
    encoding: { x: { ...x, field: "from" }, x2: { field: "to" } },
  };
  const charts = [...panels].map(([{ title, unit }, values]) => ({
    title,
    width: 230,
    height: 110,
    layer: [
      faults,
      {
        data: { values },
        mark: { type: "line", strokeWidth: 1.5 },
        encoding: {
          x: { ...x, field: "second" },
          y: {
            field: "value",
            type: "quantitative",
            axis: AXES[unit],
            scale: values.some(({ value }) => Number(value) > 0) ? {} : { domain: [0, 1] },
          },
          color: { field: "line", type: "nominal", title: null },
        },
      },
    ],
  }));
  const shaded = episodes.map(({ title, from }) => `${title} at ${from}`).join(", ");
  const spec = {
    title: { text: "Coatcheck", subtitle: `Seconds of one run. Shaded: ${shaded}.`, offset: 16 },
    columns: 4,
    concat: charts,
    resolve: { scale: { color: "independent" } },
    config: {
      aria: false,
      legend: { orient: "bottom", columns: 2, offset: 6, labelLimit: 0, labelFontSize: 9 },
    },
  };
  return await drawSvg(spec);
}
