import { availableParallelism, cpus, loadavg } from "node:os";
import { parseArgs } from "node:util";

import {
  freshNamespace,
  startAuthorityProcess,
} from "../../../test/kit/deployment/authority-process.js";
import { productOfProgram, REDIS_PROGRAM } from "../../../test/kit/redis/program.js";
import { startRedis } from "../../../test/kit/redis/start-redis.js";
import { START_TIMEOUT_MS } from "../../compare/app-process.js";
import { installedVersions, installRivals } from "../../compare/install.js";
import { COATCHECK, type Contestant, RACERS, SILENCED } from "../../compare/libraries.js";
import { type Silence, watchSilence } from "../../compare/silence.js";
import { type Races, runRaces } from "./logout-race.js";

/*
 * Puts Coatcheck and other session libraries, each set up as its documentation says, before the
 * same two questions. For how long does a process that was cut off accept a session that has
 * ended? Does a session live on that ended while slow requests were in flight? It fails where
 * Coatcheck breaks its promise; the others promise nothing of the kind.
 */

/** The bound L, which is the authority's default, in ms. */
const STALENESS_MAX_MS = 3_000;

/** The exit code for a failed installation. It differs from the code for a violated guarantee. */
const NOT_INSTALLED = 2;

const ANSWERS = new Map<number | undefined, string>([
  [401, "logged out (401)"],
  [500, "an error (500)"],
  [503, "unavailable (503)"],
  [undefined, "no response in 10 s"],
]);

type StoreOf = (contestant: Contestant) => string;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      races: { type: "string", default: "2000" },
      watch: { type: "string", default: "60" },
    },
  });
  const [races, watchSeconds] = [Number(values.races), Number(values.watch)];
  if (!Number.isInteger(races) || races < 1 || !(watchSeconds > 0)) {
    throw new RangeError("Usage: npm run bench:rivals -- [--races <number>] [--watch <seconds>]");
  }
  if (!installRivals()) {
    console.error("Nothing was compared: the libraries of bench/compare cannot be installed");
    process.exitCode = NOT_INSTALLED;
    return;
  }
  const redis = await startRedis({ config: { appendonly: "yes" } });
  const authority = await startAuthorityProcess({
    redisUrl: redis.url,
    namespace: freshNamespace(),
    startTimeoutMs: START_TIMEOUT_MS,
    // The defaults, as everybody gets them.
    env: { COATCHECK_CONFIG: undefined },
  });
  function storeOf({ app }: Contestant): string {
    return app === COATCHECK.app ? `grpc://${authority.address}` : redis.url;
  }
  try {
    console.log(describeMachine());
    const isKept = [
      await compareSilence(storeOf, watchSeconds),
      await compareRaces(storeOf, races),
    ].every(Boolean);
    console.log(
      isKept
        ? "\nPassed: Coatcheck's guarantee held"
        : "\nFAILED: Coatcheck's guarantee was violated",
    );
    process.exitCode = isKept ? 0 : 1;
  } finally {
    await authority.child.kill();
    await redis.close();
  }
}

function describeMachine(): string {
  const product = productOfProgram(REDIS_PROGRAM);
  return [
    `${availableParallelism()} cores (${cpus()[0]?.model ?? "unknown"})`,
    `load average ${loadavg()[0]?.toFixed(1) ?? "unknown"} before the run`,
    `Node ${process.versions.node}`,
    `${product?.name ?? REDIS_PROGRAM} ${product?.version ?? ""}`,
    ...installedVersions(),
  ].join(", ");
}

/** Disconnects one process of each library. Returns false if Coatcheck accepted for too long. */
async function compareSilence(storeOf: StoreOf, watchSeconds: number): Promise<boolean> {
  console.log(
    `\nOne process loses its store, and the user logs out through another (observed for ${watchSeconds} s)\n`,
  );
  printHeader("accepts the session for", "then returns");
  const silences = await Promise.all(
    SILENCED.map(async (each) => await watchSilence(each, storeOf(each), watchSeconds * 1_000)),
  );
  let isKept = false;
  for (const [index, contestant] of SILENCED.entries()) {
    const silence = silences[index];
    if (silence === undefined) continue;
    printRow(contestant.title, describeAccepted(silence, watchSeconds), describeAnswers(silence));
    if (contestant === COATCHECK) isKept = (silence.acceptedMs ?? 0) <= STALENESS_MAX_MS;
  }
  return isKept;
}

function describeAccepted({ acceptedMs, isAccepted }: Silence, watchSeconds: number): string {
  if (acceptedMs === undefined) return "never";
  return isAccepted ? `the full ${watchSeconds} s` : `${(acceptedMs / 1_000).toFixed(1)} s`;
}

function describeAnswers({ afterwards }: Silence): string {
  const answers = [...afterwards.keys()].map((status) => ANSWERS.get(status) ?? String(status));
  return answers.length === 0 ? "" : answers.join(", ");
}

/** Runs the races for each library in turn. Returns false if a Coatcheck session survived. */
async function compareRaces(storeOf: StoreOf, races: number): Promise<boolean> {
  console.log(
    `\nA user logs out while slow requests are in flight (${races} logouts per library)\n`,
  );
  printHeader("valid a second later", "in flight at the logout");
  let isKept = false;
  for (const contestant of RACERS) {
    const outcome = await runRaces(contestant, storeOf(contestant), races);
    printRow(contestant.title, describeAlive(outcome), String(outcome.overlapped));
    if (contestant === COATCHECK) isKept = outcome.alive === 0;
  }
  return isKept;
}

/** Zero failures in n trials bound the failure rate by 3/n, with 95% confidence. */
function describeAlive({ alive, overlapped }: Races): string {
  return alive > 0 ? String(alive) : `0 (below ${((3 / overlapped) * 100).toFixed(2)} %)`;
}

/** Prints the head of a table, whose first column has the contestants. */
function printHeader(...cells: readonly string[]): void {
  printRow("", ...cells);
  printRow("---", ...cells.map(() => "---"));
}

/** Prints a row of a table in Markdown, to be copied as it is. */
function printRow(title: string, ...cells: readonly string[]): void {
  console.log(`| ${[title.padEnd(48), ...cells.map((cell) => cell.padEnd(24))].join(" | ")} |`);
}

await main();
