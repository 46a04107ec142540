// The README's figures.

import { formatNumber } from "../report/format.ts";
import { figuresOf, mediansOf, type Results } from "../report/results.ts";
import { markdownTable } from "../report/tables.ts";
import { median } from "../statistics.ts";

const CHAIN = "fleet/many-replicas";
const SOURCES = ["sdk/express", "fleet/fan-out", "sdk/replacement"];

const VARIANTS = {
  coatcheck: "Coatcheck",
  redis: "Redis at each hop",
  es256: "JWT, ES256",
  jwt: "JWT, HS256",
};

interface ChainRow {
  readonly label: string;
  /** The figure's name, with `*` for the variant. */
  readonly figure: string;
  /** True if only the variants with a Redis have the figure. */
  readonly needsRedis?: true;
}

const CHAIN_ROWS: readonly ChainRow[] = [
  { label: "Last acceptance after a logout", figure: "1 gateway, *: last acceptance, maximum" },
  ...rowsWith("1 gateway"),
  ...rowsWith("12 gateways"),
];

function rowsWith(size: string): ChainRow[] {
  const rows: ChainRow[] = [
    { label: "added latency, 1 ms network", figure: `delayed, ${size}, *: added latency, p50` },
    { label: "added latency, no network", figure: `${size}, *: added latency, p50` },
    { label: "network calls per request", figure: `${size}, plain, *: round trips` },
    {
      label: "Redis commands per second",
      figure: `${size}, plain, *: commands per second`,
      needsRedis: true,
    },
    { label: "added CPU per request", figure: `${size}, *: added CPU` },
    { label: "CPU while idle", figure: `${size}, *: idle CPU` },
    { label: "served while Redis stalls", figure: `${size}, *: served in the stall` },
  ];
  return rows.map((row) => ({ ...row, label: `${size}: ${row.label}` }));
}

/** Makes the README's tables. Each names its machine. Throws if a table's figures come from several. */
export function headlineTables(results: Results): Record<"chain" | "headline", string> {
  const [chain, others] = [chainTable(results), otherTable(results)];
  const machines = [...new Set(SOURCES.map((name) => results[name]?.machine))];
  if (machines.length > 1)
    throw new Error(`The README's figures need one machine, but have: ${machines.join("; ")}`);
  return {
    chain: withMachine(chain, results[CHAIN]?.machine),
    headline: withMachine(others, machines[0]),
  };
}

function withMachine(table: string, machine = ""): string {
  return `${table}\n\nAll processes ran on ${machine}.`;
}

function chainTable(results: Results): string {
  const figureOf = figuresOf(results, CHAIN);
  function cell(name: string): string {
    const { text, samples, unit } = figureOf(name);
    return text ?? `${formatNumber(median(samples))} ${unit}`;
  }
  if (results[CHAIN]?.args !== undefined)
    throw new Error(`The README describes the defaults of ${CHAIN}. Run it without arguments`);
  const rows = CHAIN_ROWS.map(({ label, figure, needsRedis }) => [
    label,
    ...Object.keys(VARIANTS).map((variant) =>
      needsRedis === true && !["coatcheck", "redis"].includes(variant)
        ? "–"
        : cell(figure.replace("*", variant)),
    ),
  ]);
  return markdownTable(["Measurement", ...Object.values(VARIANTS)], rows);
}

function otherTable(results: Results): string {
  function read(scenario: string, name: string): string {
    return formatNumber(mediansOf(results, scenario)(name));
  }
  const adapter = read("sdk/express", "Express: CPU of adapter");
  const bare = read("sdk/express", "Express: CPU of bare");
  const p50 = read("fleet/fan-out", "SDKs, 100: last, p50");
  const p99 = read("fleet/fan-out", "SDKs, 100: last, p99");
  function rateOf(traffic: string): string {
    const name = `Rate of ${traffic} with the replacement, relative to express-session`;
    return `${read("sdk/replacement", name)} ×`;
  }
  return markdownTable(
    ["Measurement", "Result"],
    [
      ["From a revocation to the last of 100 clients", `${p50} ms (p99: ${p99} ms)`],
      ["CPU per Express request with the adapter", `${adapter} µs (without: ${bare} µs)`],
      [
        "The express-session replacement's rate, relative to express-session",
        `Reads: ${rateOf("reads")}. With 9 % changes and 1 % logins: ${rateOf("mix")}`,
      ],
    ],
  );
}
