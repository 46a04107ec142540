import type { VNode } from "preact";

import type { Counts, Day } from "./api.js";
import { BarChart, LineChart } from "./chart.js";
import { dateText } from "./format.js";
import { Choice, Field, Filters } from "./forms.js";
import { Empty, Loaded, Table, type ViewProps } from "./parts.js";
import { useQuery } from "./query.js";

const PERIODS = [7, 14, 31].map((days) => [days, `${days} days`] as const);

/** Shows the number of sessions now and over time. */
export function SessionCounts({ params, tenant }: ViewProps): VNode {
  const { days = "14" } = params;
  const query = useQuery("counts", { tenant, days: Number(days) }, 5000);
  return (
    <>
      <Filters view="counts" values={{ tenant, days }} action="Show" onRepeat={query.refresh}>
        <Field label="Tenant" name="tenant" placeholder="All tenants" />
        <Choice label="Period" name="days" options={PERIODS} />
      </Filters>
      <Loaded
        query={query}
        needs={`auditor or admin, with access to ${tenant === "" ? "all tenants" : "this tenant"}`}
      >
        {(counts) =>
          counts.active === 0 && counts.days.every((day) => day.peak === 0 && !day.partial) ? (
            <Empty title="No sessions in this period">Counts appear after the first login.</Empty>
          ) : (
            <Charts {...counts} />
          )
        }
      </Loaded>
    </>
  );
}

function Charts({ active, samples, sampleEveryMs, days }: Counts): VNode {
  const today = days.at(-1);
  const figures = {
    "Active now": active,
    "Created today": today?.created,
    "Revoked today": today?.revoked,
    "Expired today": today?.expired,
  };
  function column(name: Exclude<keyof Day, "partial">): (day: Day) => string {
    return (day) => day[name].toLocaleString("en");
  }
  return (
    <>
      <dl class="figures">
        {Object.entries(figures).map(([name, value = 0]) => (
          <div class="card">
            <dt>{name}</dt>
            <dd>{value.toLocaleString("en")}</dd>
          </div>
        ))}
      </dl>
      <div class="charts">
        <section class="card">
          <h2>Active sessions</h2>
          <small>Sampled while the console runs, for up to an hour</small>
          <LineChart samples={samples} gapMs={2.5 * sampleEveryMs} />
        </section>
        <section class="card">
          <h2>Peak sessions per day</h2>
          <small>An upper bound, from the authority's statistics</small>
          <BarChart samples={days.map(({ atMs, peak }) => ({ atMs, value: peak }))} />
        </section>
      </div>
      <div class="numbers">
        <Table
          label="Daily statistics"
          rows={days.toReversed()}
          rowKey={(day) => day.atMs}
          columns={{
            "Day (UTC)": ({ atMs, partial }) =>
              `${dateText(atMs)}${partial ? " (incomplete)" : ""}`,
            Peak: column("peak"),
            Created: column("created"),
            Revoked: column("revoked"),
            Expired: column("expired"),
            Users: column("users"),
          }}
        />
      </div>
    </>
  );
}
