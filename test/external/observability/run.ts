// Checks the alert rules with promtool, then tests them and the dashboard against a real Prometheus
// that scrapes a run with faults. It needs `prometheus` and `promtool`.
// `npm run suite -- observability --picture docs/operations/dashboard.svg` also draws the panels.

import { ok } from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

import { parse } from "yaml";

import { type Panel, ROWS } from "../../../scripts/dashboard-panels.ts";
import { DASHBOARD_PATH, renderDashboard } from "../../../scripts/dashboard.ts";
import { Deployment } from "../../kit/deployment/deployment.ts";
import { ROOT } from "../../kit/process/child.ts";
import { print } from "../../kit/process/print.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { type LoadedSystem, startLoadedSystem } from "./deployment.ts";
import { drawPanels, type Episode, type Point } from "./draw-panels.ts";
import { listFaults } from "./faults.ts";
import { type Series, nowSeconds, type Prometheus, startPrometheus } from "./prometheus-server.ts";

interface Rule {
  readonly alert: string;
  readonly expr: string;
}

/** The Prometheus server of a test run, and the run's start time in Unix seconds. */
interface Run {
  readonly prometheus: Prometheus;
  readonly start: number;
}

const FOLDER = `${ROOT}server/observability`;

/** The healthy period before and after each fault, so that the picture shows both states. */
const HEALTHY_MS = 5000;

const { values: options } = parseArgs({ options: { picture: { type: "string" } } });
const { groups } = parse(read(`${FOLDER}/alerts.yml`)) as { groups: { rules: Rule[] }[] };
const rules = groups.flatMap((group) => group.rules);

await checkFiles();
await checkRun();

async function checkFiles(): Promise<void> {
  for (const program of ["prometheus", "promtool"]) {
    const { status } = spawnSync(program, ["--version"]);
    ok(status === 0, `Cannot run ${program}: install the package prometheus`);
  }
  execFileSync("promtool", ["check", "config", "prometheus.yml"], { cwd: FOLDER });
  execFileSync("promtool", ["test", "rules", "alerts.test.yml"], { cwd: FOLDER });
  const cases = read(`${FOLDER}/alerts.test.yml`);
  const runbook = read(`${ROOT}docs/operations/runbook.md`);
  for (const { alert } of rules) {
    ok(cases.includes(`alertname: ${alert}\n`), `${alert} has no case in alerts.test.yml`);
    ok(runbook.includes(`\n### ${alert}\n`), `${alert} has no entry in the runbook`);
  }
  print(`ok  ${rules.length} alerts pass their cases, and each has its entry in the runbook`);
  ok(
    read(DASHBOARD_PATH) === (await renderDashboard()),
    "dashboard.json is outdated: run npm run generate",
  );
}

async function checkRun(): Promise<void> {
  await using owner = new Deployment();
  const system = await startLoadedSystem(owner);
  await using prometheus = await startPrometheus(system.jobs);
  const run = { prometheus, start: nowSeconds() };
  const episodes = await injectFaults(run, system);

  const selectors = new Set(
    rules.flatMap(
      ({ expr }) => expr.match(/\b(?:coatcheck_\w+|rpc_server_\w+|up)(?:\{[^}]*\})?/g) ?? [],
    ),
  );
  for (const selector of selectors) {
    ok((await prometheus.query(selector, run.start)).length > 0, `${selector} was never scraped`);
  }
  print(`ok  the ${selectors.size} selectors of the alerts match series that were scraped`);

  const panels = new Map<Panel, Point[]>();
  for (const panel of Object.values(ROWS).flat()) panels.set(panel, await queryPanel(run, panel));
  const picture = await drawPanels(panels, episodes);
  if (options.picture !== undefined) writeFileSync(options.picture, `${picture}\n`);
  print(`ok  every query of the ${panels.size} panels returns data and is drawn`);
}

async function injectFaults({ prometheus, start }: Run, system: LoadedSystem): Promise<Episode[]> {
  async function untilMet(names: readonly string[], since: number): Promise<void> {
    for (const name of names) {
      const rule = rules.find(({ alert }) => alert === `Coatcheck${name}`);
      ok(rule !== undefined, `There is no alert ${name}`);
      await eventually(
        async () => {
          ok(
            (await prometheus.query(rule.expr, since)).length > 0,
            `The condition of ${rule.alert} was not met`,
          );
          return true;
        },
        { intervalMs: 250 },
      );
    }
  }
  const episodes: Episode[] = [];
  await sleep(HEALTHY_MS);
  for (const { title, prepare, begin, alerts, end, alertsAfter = [] } of listFaults()) {
    await eventually(system.isWarm, { intervalMs: 250 });
    await prepare?.(system);
    const since = nowSeconds();
    await begin(system);
    await untilMet(alerts, since);
    await end?.(system);
    episodes.push({ title, from: since - start, to: nowSeconds() + 1 - start });
    await Promise.all([untilMet(alertsAfter, since), sleep(HEALTHY_MS)]);
    print(`ok  ${title}: ${[...alerts, ...alertsAfter].join(", ")}`);
  }
  return episodes;
}

/** Runs the queries of a panel, with the variables that Grafana would fill in. */
async function queryPanel({ prometheus, start }: Run, { title, queries }: Panel): Promise<Point[]> {
  const points: Point[] = [];
  for (const [legend, promql] of Object.entries(queries)) {
    const filled = promql
      .replaceAll("$job", "coatcheck")
      .replaceAll("$service", "orders")
      .replaceAll("$__rate_interval", "4s");
    const found = (await prometheus.query(filled, start)).flatMap((line) =>
      pointsOf(line, legend, start),
    );
    ok(
      found.some(({ value }) => value !== null),
      `"${title}" got no data for the query ${filled}`,
    );
    points.push(...found);
  }
  return points;
}

function pointsOf({ metric, values }: Series, legend: string, start: number): Point[] {
  const line = legend.replaceAll(/\{\{(\w+)\}\}/g, (_all, label: string) => {
    const value = metric[label];
    ok(value !== undefined, `A query result has no label ${label} for its legend`);
    return value;
  });
  const bySecond = new Map(values);
  return Array.from({ length: nowSeconds() - start }, (_, second) => {
    const value = Number(bySecond.get(start + second));
    return { line, second, value: Number.isFinite(value) ? value : null };
  });
}

function read(path: string): string {
  return readFileSync(path, "utf8");
}
