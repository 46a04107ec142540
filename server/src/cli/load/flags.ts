import { parseDuration } from "../../base/duration.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import type { WorkloadPart } from "./workloads.ts";

/**
 * The ghz flags that shape the load. The others would change the requests, which the check and the
 * cleanup depend on, or write tokens and the service key to a file.
 */
export const GHZ_FLAGS = [
  ...["async", "rps", "total", "timeout", "duration", "max-duration", "load-*", "concurrency"],
  ...["concurrency-*", "connections", "connect-timeout", "keepalive", "cpus", "lb-strategy"],
  ...["enable-compression", "no-async"],
].map((name) => `--${name}`);

const GHZ_FLAG = new RegExp(`^(${GHZ_FLAGS.join("|").replaceAll("*", ".+")}|-[rntzxc].*)$`);

/** The flags that can conflict with a workload's configuration, by their shortest spelling. */
const READ_FLAGS: Readonly<Record<string, string>> = {
  ...{ "-n": "total", "-z": "duration", "-x": "max-duration", "-r": "rps", "-t": "timeout" },
  ...{ "-c": "concurrency", "--connections": "connections", "--load-schedule": "load-schedule" },
};

/** How one ghz process runs. */
interface Plan {
  readonly flags: readonly string[];
  /** The number of calls, if the flags set it. */
  readonly total: number | undefined;
  /** When to stop ghz, which ignores `--total` if it has `--duration` or even `--max-duration`. */
  readonly limitMs: number | undefined;
}

export function checkFlagNames(flags: readonly string[]): void {
  // ghz reads further flags from a file that an argument names with @.
  const names = flags.filter((flag) => /^[-@]/.test(flag)).map((flag) => flag.split("=")[0] ?? "");
  const refused = names.find((name) => !GHZ_FLAG.test(name));
  if (refused === undefined) return;
  throw new CommandError(
    EXIT.usage,
    `Cannot pass ${refused.startsWith("--") ? refused : refused.slice(0, 2)} to ghz. Options of coatcheck go before --, and these go after it: ${GHZ_FLAGS.join(", ")}.`,
  );
}

/** Adapts a workload to the user's flags, so that none of its own settings defeats them. */
export function planOf(part: WorkloadPart, flags: readonly string[], forced: object = {}): Plan {
  const { given, rest } = splitFlags(flags);
  const { config } = part;
  const [concurrency, connections] = [read(given, "concurrency", 1), read(given, "connections", 0)];
  const rps = read(given, "rps", 0);
  if (rps !== undefined) given["load-schedule"] ??= "const";
  const rate = /step|line/i.test(given["load-schedule"] ?? "") ? 0 : (rps ?? config.rps ?? 0);
  const maxMs = read(given, "max-duration", 0) ?? 0;
  const durationMs = maxMs > 0 ? maxMs : read(given, "duration", 0);
  // ghz ignores a total of 0 if it has a duration.
  let total =
    durationMs !== undefined && given["total"] === "0" ? undefined : read(given, "total", 1);
  let workers = concurrency ?? Math.max(config.concurrency, connections ?? 0);
  let limitMs: number | undefined;
  given["duration"] = total === undefined ? undefined : "0s";
  if ("watchers" in part.effect) {
    // All streams must be open at once, so each needs a worker and must outlast the last opening.
    total ??= Math.min(config.total ?? 0, concurrency ?? Infinity);
    workers = Math.max(total, connections ?? 0);
    if (rate > 0 && total / rate > 5) given["timeout"] ??= `${Math.ceil(total / rate) + 5}s`;
  } else if (durationMs !== undefined) {
    const isCounted = part.isSingleUse === true || (maxMs > 0 && total !== undefined);
    given["duration"] = isCounted ? "0s" : `${durationMs}ms`;
    if (isCounted && durationMs > 0) {
      if (maxMs === 0 && rate > 0) total = Math.ceil((rate * durationMs) / 1000);
      else limitMs = durationMs;
    }
  }
  const settings = Object.entries<string | number | undefined>({
    ...given,
    "max-duration": undefined,
    total,
    concurrency: workers,
    connections: connections ?? Math.min(config.connections, workers),
    ...forced,
  }).flatMap(([name, value]) => (value === undefined ? [] : [`--${name}=${value}`]));
  return { flags: flags.length === 0 ? [] : [...rest, ...settings], total, limitMs };
}

type Given = Record<string, string | undefined>;

/** Takes out the READ_FLAGS, spelled like `--total=1`, `--total 1`, `-n1` or `-n 1`. */
function splitFlags(flags: readonly string[]): { given: Given; rest: string[] } {
  const given: Given = {};
  const rest: string[] = [];
  const queue = flags.values();
  for (const flag of queue) {
    const spelling = /^(?:--[^=]*|-.)/.exec(flag)?.[0] ?? "";
    const name =
      READ_FLAGS[spelling] ?? Object.values(READ_FLAGS).find((each) => spelling === `--${each}`);
    if (name === undefined) rest.push(flag);
    else if (flag === spelling) given[name] = queue.next().value ?? "";
    else given[name] = flag.slice(spelling.length).replace(/^=/, "");
  }
  return { given, rest };
}

/** Reads a count, or a duration in ms. */
function read(given: Given, name: string, least: number): number | undefined {
  const text = given[name];
  if (text === undefined) return undefined;
  const isDuration = name.endsWith("duration");
  const value = isDuration ? parseDuration(text) : Number(text.replaceAll("_", ""));
  if (text !== "" && Number.isInteger(value) && value >= least && value < 2 ** 31) return value;
  const wanted = isDuration ? "a duration such as 30s" : `a whole number of at least ${least}`;
  throw new CommandError(EXIT.usage, `The value of ghz's --${name} must be ${wanted}.`);
}
