import { readFileSync, writeFileSync } from "node:fs";

import { ROOT } from "../../../test/kit/process/child.js";
import { formatNumber } from "../report/format.js";
import { mediansOf, type Results } from "../report/results.js";
import { formatMarkdown, markdownTable } from "../report/tables.js";
import { capacityTables, sizesTable } from "./capacity/tables.js";

export const CAPACITY_PAGE = "docs/reference/capacity-model.md";

/** For each hand-written page with measured figures, the generator of its blocks by marker name. */
const GENERATORS: Record<string, (results: Results) => Readonly<Record<string, string>>> = {
  "README.md": (results) => ({ headline: headlineTable(results) }),
  "docs/operations/capacity.md": (results) => ({ sizes: sizesTable(results) }),
  [CAPACITY_PAGE]: capacityTables,
};

export const PAGES = Object.keys(GENERATORS);

const BLOCK = /(?<=<!-- measured: ([a-z]+) -->\n)[\s\S]*?(?=<!-- \/measured -->)/g;

/** Returns the text of a page, with its `<!-- measured: name -->` blocks filled from `results`. */
export async function renderPage(page: string, results: Results): Promise<string> {
  const blocks = GENERATORS[page]?.(results) ?? {};
  const text = readFileSync(ROOT + page, "utf8").replaceAll(BLOCK, (_old, name: string) => {
    const block = blocks[name];
    if (block === undefined)
      throw new Error(
        `${page} has a marker for the unknown table "${name}". Valid tables: ${Object.keys(blocks).join(", ")}`,
      );
    return `\n${block}\n\n`;
  });
  return await formatMarkdown(text);
}

export async function writePage(page: string, results: Results): Promise<void> {
  writeFileSync(ROOT + page, await renderPage(page, results));
  console.log(`Wrote ${page}`);
}

/** Makes the README's figures. Throws unless they all come from one machine. */
function headlineTable(results: Results): string {
  const machines = new Set<string | undefined>();
  function sum(scenario: string, ...names: string[]): number {
    machines.add(results[scenario]?.machine);
    return names.map(mediansOf(results, scenario)).reduce((total, each) => total + each);
  }
  function variants(valueOf: (variant: string) => number, unit = "ms"): string {
    const [ours, redis, jwt] = ["coatcheck", "redis", "jwt"].map(valueOf).map(formatNumber);
    return `**${ours} ${unit}** (Redis at each hop: ${redis} ${unit}, JWTs: ${jwt} ${unit})`;
  }
  const stores: Record<string, string[]> = { coatcheck: ["server", "Redis"], redis: ["Redis"] };
  const latency = variants((name) => sum("fleet/whole-system", `${name}: added latency, p50`));
  const cpu = variants((name) => {
    const others = (stores[name] ?? []).map((process) => `${name}: CPU of ${process}`);
    return sum("fleet/whole-system", `${name}: added CPU of services`, ...others) / 1000;
  });
  const optionalRows: string[][] = [];
  const figures = results["fleet/whole-system"]?.figures ?? [];
  if (figures.some(({ name }) => name === "coatcheck: idle CPU")) {
    const idle = variants((name) => sum("fleet/whole-system", `${name}: idle CPU`), "ms/s");
    optionalRows.push(["CPU of those processes while idle", idle]);
  }
  if ("fleet/many-replicas" in results) {
    const [ours, unsigned, redis, jwt] = ["coatcheck", "unsigned", "redis", "es256"]
      .map((name) => sum("fleet/many-replicas", `1 gateway, ${name}: added latency, p50`))
      .map(formatNumber);
    optionalRows.push([
      "Added latency with 12 replicas of each service and new sessions",
      `**${ours} ms** (without signed sessions: ${unsigned} ms, Redis at each hop: ${redis} ms, ES256 JWTs: ${jwt} ms)`,
    ]);
  }
  const [adapter, bare, p50, p99, mix] = [
    sum("sdk/express", "Express: CPU of adapter"),
    sum("sdk/express", "Express: CPU of bare"),
    sum("fleet/fan-out", "SDKs, 100: last, p50"),
    sum("fleet/fan-out", "SDKs, 100: last, p99"),
    sum("sdk/replacement", "Rate of mix with the replacement, relative to express-session"),
  ].map(formatNumber);
  if (machines.size > 1)
    throw new Error(`The README's figures need one machine, but have: ${[...machines].join("; ")}`);
  const rows = [
    ["Added latency through a gateway and two services", latency],
    ["Added CPU for that request, in all processes", cpu],
    ...optionalRows,
    ["CPU per Express request with the adapter", `**${adapter} µs** (without: ${bare} µs)`],
    ["From a revocation to the last of 100 clients", `**${p50} ms** (p99: ${p99} ms)`],
    [
      "The express-session replacement, with 9 % changes and 1 % logins",
      `**${mix} ×** express-session's rate`,
    ],
  ];
  const table = markdownTable(["Measurement", "Result"], rows);
  return `${table}\n\nMedians, with all processes on ${[...machines].join()}.`;
}
