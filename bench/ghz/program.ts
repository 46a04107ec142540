import { spawnSync } from "node:child_process";

import { ROOT, startProcess } from "../../test/kit/process/child.js";

const MODULE = "github.com/bojand/ghz/cmd/ghz@v0.121.0";
const INSTALL_FOLDER = `${ROOT}node_modules/.cache/ghz`;

export interface GhzReport {
  readonly count: number;
  readonly seconds: number;
  /** Calls by the name of their gRPC status, as Go spells it. */
  readonly statuses: Readonly<Record<string, number>>;
  /** Failed calls by their message. */
  readonly errors: Readonly<Record<string, number>>;
  /** The first million calls; ghz keeps no more. */
  readonly calls: readonly { startMs: number; latencyMs: number; isOk: boolean }[];
}

/** Durations are in nanoseconds, and a call's timestamp is its end. */
interface GhzJson {
  count: number;
  total: number;
  statusCodeDistribution: Record<string, number>;
  errorDistribution: Record<string, number>;
  details: { timestamp: string; latency: number; status: string }[] | null;
}

let program: string | undefined;

/** Finds ghz, or builds it with Go. Throws with instructions if neither is installed. */
export function findGhz(): string {
  program ??= installedGhz() ?? install();
  return program;
}

/** Returns the command for ghz if it is on the PATH or was built earlier. */
export function installedGhz(): string | undefined {
  return ["ghz", `${INSTALL_FOLDER}/ghz`].find(
    (path) => spawnSync(path, ["--version"]).status === 0,
  );
}

function install(): string {
  console.error(`ghz is not on the PATH. Building it with: go install ${MODULE}`);
  const env = { ...process.env, GOBIN: INSTALL_FOLDER };
  if (spawnSync("go", ["install", MODULE], { env, stdio: ["ignore", 2, 2] }).status !== 0) {
    throw new Error(
      "Cannot build ghz. Install Go 1.23 or later, or put a binary from https://github.com/bojand/ghz/releases on the PATH",
    );
  }
  return `${INSTALL_FOLDER}/ghz`;
}

/** Runs ghz once, and checks nothing. `flags` override the configuration. */
export async function runGhz(configPath: string, flags: readonly string[]): Promise<GhzReport> {
  const child = startProcess(findGhz(), ["--config", configPath, "--format=json", ...flags]);
  const { code } = await child.exited;
  // ghz quotes the request data in its errors, so remove the tokens.
  if (code !== 0)
    throw new Error(`ghz failed: ${child.stderr.replaceAll(/cc1_\w+/g, "<token>").slice(0, 500)}`);
  const json = JSON.parse(child.stdout) as GhzJson;
  return {
    count: json.count,
    seconds: json.total / 1e9,
    statuses: json.statusCodeDistribution,
    errors: json.errorDistribution,
    calls: (json.details ?? []).map(({ timestamp, latency, status }) => ({
      startMs: Date.parse(timestamp) - latency / 1e6,
      latencyMs: latency / 1e6,
      isOk: status === "OK",
    })),
  };
}
