import { parseArgs } from "node:util";

import { findScenarios, loadScenario } from "./run-scenario.ts";
import type { Bench } from "./scenario.ts";

const FLAG = { type: "boolean", default: false } as const;
const RUNNER_OPTIONS = {
  quick: FLAG,
  profile: FLAG,
  report: FLAG,
  compare: FLAG,
  capacity: FLAG,
  help: FLAG,
  out: { type: "string" },
} as const;

const USAGE = `Usage: npm run bench -- [scenario or group]... [options]
       npm run bench -- <scenario> [part]... [options of the scenario] [options]

Runs the named scenarios, or all of them, and writes results.json, a report and plots.

Options:
  --quick          only check that the scenarios work; the figures are not meaningful
  --profile        write a CPU profile and a text summary for the instances under timed load
  --out DIR        directory for the results (default: bench/results/full, or
                   bench/results/quick with --quick, or bench/results/profiled with --profile)
  --report         regenerate the report and plots from saved results, without running anything
  --compare A B    list the figures that changed between the results in directories A and B,
                   and fail on a regression
  --capacity [DIR] write the tables of docs/reference/capacity-model.md from the results in DIR
                   (default: bench/results/full)

Scenarios:`;

/** The parts and options that the command line gives to a scenario, without defaults. */
export type Selection = Pick<Bench, "parts" | "options">;

interface Arguments {
  readonly values: ReturnType<typeof parseArgs<{ options: typeof RUNNER_OPTIONS }>>["values"];
  /** The scenarios and groups, or the directories of a command that runs no scenario. */
  readonly positionals: readonly string[];
  readonly selection: Selection;
}

/** Parses the command line. Parts and scenario options need a single scenario or group. */
export async function parseArguments(args: string[]): Promise<Arguments> {
  const firstPass = parseArgs({ args, options: RUNNER_OPTIONS, strict: false });
  const [first] = firstPass.positionals;
  const takesDirectories = firstPass.values.compare === true || firstPass.values.capacity === true;
  const names = first === undefined || takesDirectories ? [] : findScenarios([first]);
  const scenarios = await Promise.all(names.map(loadScenario));
  const options = Object.fromEntries(
    scenarios.flatMap((each) => Object.entries(each.options ?? {})),
  );
  const parts = scenarios.flatMap((each) => each.parts ?? []);

  const types = Object.entries(options).map(([flag, { type }]) => [flag, { type }] as const);
  const { values, positionals } = parseArgs({
    args: args.map((arg, index) => {
      const implied = arg.startsWith("--") ? options[arg.slice(2)]?.implied : undefined;
      const hasValue = args[index + 1]?.startsWith("--") === false;
      return implied === undefined || hasValue ? arg : `${arg}=${implied}`;
    }),
    options: { ...Object.fromEntries(types), ...RUNNER_OPTIONS },
    allowPositionals: true,
  });
  const selection = {
    parts: parts.filter((part) => positionals.includes(part, 1)),
    options: Object.fromEntries(Object.entries(values).filter(([flag]) => flag in options)),
  };
  const words = positionals.filter((word, index) => index === 0 || !parts.includes(word));
  if (words.length > 1 && formatSelection(selection) !== "") {
    throw new Error(
      `Unexpected argument "${words[1] ?? ""}": a scenario with parts or options must run alone. --help lists its parts`,
    );
  }
  return { values, positionals: words, selection };
}

/** Narrows the selection for a group to the parts and options of one of its scenarios. */
export async function selectionFor(name: string, selection: Selection): Promise<Selection> {
  const { parts = [], options = {} } = await loadScenario(name);
  const flags = Object.entries(selection.options).filter(([flag]) => flag in options);
  return {
    parts: selection.parts.filter((part) => parts.includes(part)),
    options: Object.fromEntries(flags),
  };
}

/** Formats a selection as command-line arguments. */
export function formatSelection({ parts, options }: Selection): string {
  const flags = Object.entries(options).map(([flag, value]) =>
    typeof value === "string" ? `--${flag} ${value}` : `--${flag}`,
  );
  return [...parts, ...flags].join(" ");
}

export async function helpText(names: readonly string[]): Promise<string> {
  const lines = [USAGE];
  for (const name of names) {
    const { question, parts, options = {} } = await loadScenario(name);
    lines.push(`  ${name.padEnd(22)} ${question}`);
    if (parts !== undefined) lines.push(`    ${"parts".padEnd(20)} ${parts.join(", ")}`);
    for (const [flag, option] of Object.entries(options)) {
      const value = option.implied === undefined ? " VALUE" : " [VALUE]";
      const syntax = `--${flag}${option.type === "string" ? value : ""}`;
      const suffix = option.default === undefined ? "" : ` (default: ${option.default})`;
      lines.push(`    ${syntax.padEnd(20)} ${option.description}${suffix}`);
    }
  }
  return lines.join("\n");
}
