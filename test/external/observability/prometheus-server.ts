import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";

/** One series of a query result: its labels, and its values by Unix time in seconds. */
export interface Series {
  readonly metric: Readonly<Record<string, string>>;
  readonly values: readonly (readonly [number, string])[];
}

/** A Prometheus that scrapes every second. */
export interface Prometheus extends AsyncDisposable {
  /**
   * Evaluates PromQL for each second from a given time until now. Rejects if the query is invalid.
   */
  query(promql: string, sinceSeconds: number): Promise<readonly Series[]>;
}

/** Starts the `prometheus` on the PATH, and waits until it has scraped the address of each job. */
export async function startPrometheus(jobs: Readonly<Record<string, string>>): Promise<Prometheus> {
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-prometheus-"));
  const path = join(folder, "prometheus.yml");
  const scraped = Object.entries(jobs).map(([name, target]) => ({
    job_name: name,
    scrape_interval: "1s",
    static_configs: [{ targets: [target], labels: { instance: `${name}-a` } }],
  }));
  writeFileSync(path, JSON.stringify({ scrape_configs: scraped }));
  const address = `127.0.0.1:${await freePort()}`;
  const child = startProcess("prometheus", [
    `--config.file=${path}`,
    `--storage.tsdb.path=${folder}`,
    `--web.listen-address=${address}`,
  ]);
  async function query(promql: string, sinceSeconds: number): Promise<readonly Series[]> {
    const range = { start: String(sinceSeconds), end: String(nowSeconds()), step: "1" };
    const body = new URLSearchParams({ query: promql, ...range });
    const response = await fetch(`http://${address}/api/v1/query_range`, { method: "POST", body });
    if (!response.ok)
      throw new Error(`Prometheus rejected the query ${promql}: ${await response.text()}`);
    return ((await response.json()) as { data: { result: Series[] } }).data.result;
  }
  await eventually(async () => (await query("up == 1", nowSeconds())).length === scraped.length, {
    intervalMs: 250,
  });
  return {
    query,
    [Symbol.asyncDispose]: async () => {
      await child.kill();
      rmSync(folder, { recursive: true });
    },
  };
}

export function nowSeconds(): number {
  return Math.floor(Date.now() / 1000);
}
