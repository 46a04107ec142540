import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";

import { systemClock } from "../../base/clock.ts";
import { redact } from "../../base/sanitize.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { readHtml } from "./html.ts";

export const GHZ_MODULE = "github.com/bojand/ghz/cmd/ghz@v0.121.0";

/** How long an interrupted ghz may wait for its calls in flight. */
const STOP_GRACE_MS = 1000;

/** ghz reads the key from a file, and like every other command must not send it to a proxy. */
const HIDDEN_VARIABLES = {
  COATCHECK_SERVICE_KEY: undefined,
  HTTPS_PROXY: undefined,
  https_proxy: undefined,
};

export interface GhzReport {
  readonly count: number;
  readonly seconds: number;
  /** Calls by the name of their gRPC status, as Go spells it. */
  readonly statuses: Readonly<Record<string, number>>;
  /** Failed calls by their message. */
  readonly errors: Readonly<Record<string, number>>;
  /** The first million calls; ghz keeps no more. */
  readonly calls: readonly { startMs: number; latencyMs: number; isOk: boolean }[];
  /** ghz's HTML report without secrets, if it was requested. */
  readonly html?: string | undefined;
}

/** Durations are in nanoseconds, and a call's timestamp is its end. */
interface GhzJson {
  count: number;
  total: number;
  statusCodeDistribution: Record<string, number>;
  errorDistribution: Record<string, number>;
  details: { timestamp: string; latency: number; status: string }[] | null;
  html?: string;
}

interface GhzOptions {
  readonly stop?: AbortSignal;
  /** Ends the run after this time, with a report. */
  readonly limitMs?: number | undefined;
  readonly hasHtml?: boolean;
}

const running = new Set<ChildProcess>();

function killRunning(): void {
  for (const child of running) child.kill("SIGKILL");
}

/** Throws with instructions unless ghz is on the PATH. */
export function requireGhz(): void {
  if (spawnSync("ghz", ["--version"]).status === 0) return;
  throw new CommandError(
    EXIT.failed,
    "Cannot run ghz, which sends the load. Download it from https://github.com/bojand/ghz/releases to a directory on the PATH, or build it with Go 1.23 or later:\n" +
      `  go install ${GHZ_MODULE}\n  export PATH="$PATH:$(go env GOPATH)/bin"`,
  );
}

/**
 * Runs ghz once, and checks nothing. `flags` override the configuration. ghz's own report quotes
 * the tokens and the service key, so it only passes through a pipe.
 */
export async function runGhz(
  configPath: string,
  flags: readonly string[],
  { stop, limitMs, hasHtml = false }: GhzOptions = {},
): Promise<GhzReport> {
  stop?.throwIfAborted();
  const format = hasHtml ? "--format=html" : "--format=json";
  const child = spawn("ghz", ["--config", configPath, format, ...flags], {
    timeout: limitMs,
    killSignal: "SIGINT",
    env: { ...process.env, ...HIDDEN_VARIABLES },
    stdio: ["ignore", "pipe", "pipe"],
  });
  function interrupt(): void {
    child.kill("SIGINT");
    systemClock.setTimer(STOP_GRACE_MS, () => child.kill("SIGKILL"));
  }
  running.add(child);
  process.off("exit", killRunning).on("exit", killRunning);
  stop?.addEventListener("abort", interrupt);
  const [stdout, stderr] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, "close"),
  ]).finally(() => running.delete(child));
  stop?.throwIfAborted();
  if (child.exitCode !== 0) {
    // ghz quotes the request data and the metadata in its errors.
    const cause = redact(stderr.trim())
      .replace(/Bearer .*/g, "[redacted]")
      .replace(", try --help", "")
      .slice(0, 500);
    const isTooSoon = limitMs !== undefined && child.signalCode === "SIGINT";
    const reason = isTooSoon
      ? "its duration ended before it had started. Pass a longer one"
      : (child.signalCode ?? cause);
    throw new CommandError(EXIT.failed, `ghz failed: ${reason}`);
  }
  const json = (hasHtml ? readHtml(stdout) : JSON.parse(stdout)) as GhzJson;
  return {
    count: json.count,
    seconds: json.total / 1e9,
    statuses: json.statusCodeDistribution,
    errors: json.errorDistribution,
    html: json.html,
    calls: (json.details ?? []).map(({ timestamp, latency, status }) => ({
      startMs: Date.parse(timestamp) - latency / 1e6,
      latencyMs: latency / 1e6,
      isOk: status === "OK",
    })),
  };
}
