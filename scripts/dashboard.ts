import { join } from "node:path";

import { VizLegendOptionsBuilder } from "@grafana/grafana-foundation-sdk/common";
import {
  DashboardBuilder,
  DashboardCursorSync,
  DatasourceVariableBuilder,
  QueryVariableBuilder,
  RowBuilder,
  VariableRefresh,
} from "@grafana/grafana-foundation-sdk/dashboard";
import { DataqueryBuilder } from "@grafana/grafana-foundation-sdk/prometheus";
import { PanelBuilder } from "@grafana/grafana-foundation-sdk/timeseries";

import { type Panel, ROWS } from "./dashboard-panels.ts";
import { formatText } from "./format-text.ts";
import { ROOT } from "./run-tool.ts";

/** The file that `npm run generate` writes. */
export const DASHBOARD_PATH = join(ROOT, "server/observability/dashboard.json");

const DATASOURCE = { type: "prometheus", uid: "${datasource}" };

/** Returns the dashboard as the JSON that Grafana imports. */
export async function renderDashboard(): Promise<string> {
  // oxlint-disable-next-line typescript/no-deprecated -- older Grafanas cannot read the newer schema
  const dashboard = new DashboardBuilder("Coatcheck")
    .uid("coatcheck")
    .refresh("30s")
    .time({ from: "now-1h", to: "now" })
    .tooltip(DashboardCursorSync.Crosshair)
    .withVariable(new DatasourceVariableBuilder("datasource").type("prometheus"))
    .withVariable(jobs("job", "coatcheck_build_info"))
    .withVariable(jobs("service", "coatcheck_client_state").multi(true).includeAll(true));
  let id = 0;
  for (const [title, panels] of Object.entries(ROWS)) {
    dashboard.withRow(new RowBuilder(title).id(++id));
    for (const panel of panels) dashboard.withPanel(chart(panel).id(++id));
  }
  return await formatText(DASHBOARD_PATH, JSON.stringify(dashboard.build()));
}

/** Creates a dashboard variable that selects among the Prometheus jobs with the given metric. */
function jobs(name: string, metric: string): QueryVariableBuilder {
  return new QueryVariableBuilder(name)
    .datasource(DATASOURCE)
    .query(`label_values(${metric}, job)`)
    .refresh(VariableRefresh.OnTimeRangeChanged);
}

function chart({ title, description, unit, queries }: Panel): PanelBuilder {
  const targets = Object.entries(queries).map(([legend, query], index) =>
    new DataqueryBuilder()
      .refId(`Q${index + 1}`)
      .expr(query)
      .legendFormat(legend),
  );
  return new PanelBuilder()
    .title(title)
    .description(description)
    .datasource(DATASOURCE)
    .unit(unit)
    .min(0)
    .legend(new VizLegendOptionsBuilder().showLegend(true))
    .span(6)
    .height(7)
    .targets(targets);
}
