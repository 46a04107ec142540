import type { ComponentChildren, VNode } from "preact";

import type { Sample } from "./api.js";
import { clockText, dateText } from "./format.js";

/* Charts are drawn in a 100 by 100 box that stretches. Labels are HTML, so that they do not. */

/** A line over time. It breaks if two samples are more than `gapMs` apart. */
export function LineChart({ samples, gapMs }: { samples: Sample[]; gapMs: number }): VNode {
  const axisMax = axisMaxOf(samples);
  const endMs = samples.at(-1)?.atMs ?? 0;
  const startMs = Math.min(samples[0]?.atMs ?? 0, endMs - 60_000);
  const path = samples.map(({ atMs, value }, index) => {
    const point = `${(100 * (atMs - startMs)) / (endMs - startMs)} ${100 - (100 * value) / axisMax}`;
    const isJoined = atMs - (samples[index - 1]?.atMs ?? -Infinity) <= gapMs;
    return isJoined ? `L${point}` : `M${point}h0`;
  });
  return (
    <Frame name="Active sessions" samples={samples} span={[startMs, endMs]} label={clockText}>
      <path class="line" d={path.join("")} />
    </Frame>
  );
}

/** One bar for each day. */
export function BarChart({ samples }: { samples: Sample[] }): VNode {
  const axisMax = axisMaxOf(samples);
  const width = 100 / samples.length;
  const span = [samples[0]?.atMs ?? 0, samples.at(-1)?.atMs ?? 0] as const;
  return (
    <Frame name="Peak sessions per day" samples={samples} span={span} label={dateText}>
      {samples.map(({ atMs, value }, index) => (
        <rect
          x={(index + 0.15) * width}
          y={100 - (100 * value) / axisMax}
          width={0.7 * width}
          height={(100 * value) / axisMax}
        >
          <title>{`${dateText(atMs)}: ${value}`}</title>
        </rect>
      ))}
    </Frame>
  );
}

function Frame(props: {
  name: string;
  samples: Sample[];
  span: readonly [number, number];
  label: (atMs: number) => string;
  children: ComponentChildren;
}): VNode {
  const values = props.samples.map(({ value }) => value);
  const axisMax = axisMaxOf(props.samples);
  const [from, to] = props.span.map((atMs) => props.label(atMs));
  const range = `lowest ${Math.min(...values)}, highest ${Math.max(...values)}`;
  const summary = `${props.name} from ${from ?? ""} to ${to ?? ""} UTC: ${range}, latest ${values.at(-1) ?? 0}`;
  return (
    <div class="chart" role="img" aria-label={summary}>
      <div class="y">
        {[axisMax, axisMax / 2, 0].map((value) => (
          <span>{value.toLocaleString("en")}</span>
        ))}
      </div>
      <svg viewBox="0 0 100 100" preserveAspectRatio="none">
        <path class="grid-line" d="M0 0H100M0 50H100M0 100H100" />
        {props.children}
      </svg>
      <div class="x">
        <span>{from}</span>
        <span>{to} UTC</span>
      </div>
    </div>
  );
}

/** Returns a round, even number that no sample exceeds. */
function axisMaxOf(samples: readonly Sample[]): number {
  const half = Math.max(1, ...samples.map(({ value }) => value / 2));
  const step = 10 ** Math.floor(Math.log10(half));
  return 2 * step * Math.ceil(half / step);
}
