import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { ReplicatedRedis } from "../../../test/kit/redis/replicated.js";
import { type Round, runRound } from "../../load/failover/round.js";

/*
 * Kills a Redis primary under load again and again, promotes any of its replicas, and counts
 * the tokens that had ended by an answer and live again. It fails where a promise was broken.
 */

/** One round of so many is without survivors: our own stores end with the primary. */
const ROUNDS_PER_LOSS = 3;
const PROMISES = ["replicated", "committed", "login"] as const;

type Sums = Record<"acknowledged" | "lost" | "alive", number>;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { rounds: { type: "string", default: "100" }, "no-journal": { type: "boolean" } },
  });
  const rounds = Number(values.rounds);
  if (!Number.isInteger(rounds) || rounds < 1) {
    throw new RangeError(
      "Usage: npm run bench:failover -- [--rounds <positive integer>] [--no-journal]",
    );
  }
  const hasJournal = values["no-journal"] !== true;
  const folder = await mkdtemp(join(tmpdir(), "coatcheck-journal-"));
  const survived: Round[] = [];
  const alone: Round[] = [];
  const interruption = new AbortController();
  process.once("SIGINT", () => {
    interruption.abort();
    console.log("Stopping after the current round");
  });
  const trio = await ReplicatedRedis.start();
  try {
    for (let round = 1; round <= rounds && !interruption.signal.aborted; round += 1) {
      const hasSurvivors = round % ROUNDS_PER_LOSS !== 0;
      const result = await runRound(trio, hasSurvivors, hasJournal ? folder : undefined);
      (hasSurvivors ? survived : alone).push(result);
      const told = PROMISES.map((promise) => {
        const { acknowledged, lost, alive } = result.counts[promise];
        return `${promise} ${acknowledged}/${lost}/${alive}`;
      });
      const stores = hasSurvivors ? "stores survive " : "stores replaced";
      console.log(`round ${round} of ${rounds}  ${stores}  ${told.join("  ")}`);
    }
  } finally {
    await trio.close();
    await rm(folder, { recursive: true });
  }
  report(survived, alone, hasJournal);
}

function report(survived: readonly Round[], alone: readonly Round[], hasJournal: boolean): void {
  const [living, ended] = [sumCounts(survived), sumCounts(alone)];
  console.log("\n                           acknowledged  lost by Redis  valid afterwards");
  for (const [title, sums] of [
    ["stores survive ", living],
    ["stores replaced", ended],
  ] as const) {
    for (const promise of PROMISES) {
      const { acknowledged, lost, alive } = sums[promise];
      console.log(
        `${title}  ${promise.padEnd(10)}${String(acknowledged).padStart(12)}` +
          `${String(lost).padStart(15)}${String(alive).padStart(18)}`,
      );
    }
  }
  const all = [...survived, ...alone];
  const figures = {
    rounds: all.length,
    survived: living,
    alone: ended,
    saidAgain: sum(all, ({ saidAgain }) => saidAgain),
    broken: sum(all, ({ broken }) => broken),
    late: sum(all, ({ late }) => late),
    lateMaxMs: Math.round(Math.max(0, ...all.map(({ lateMs }) => lateMs))),
  };
  console.log(`Events that Redis lost and a store replayed: ${figures.saidAgain}`);
  console.log(
    `Ended tokens accepted before the failover, or by a store that knew they had ended: ${figures.broken}`,
  );
  console.log(
    `Ended tokens accepted by a store that had not seen the lost event: ${figures.late}, for at most ${figures.lateMaxMs} ms`,
  );
  console.log(JSON.stringify(figures));
  const isKept =
    figures.broken === 0 &&
    PROMISES.every((promise) => living[promise].alive === 0) &&
    (!hasJournal || PROMISES.every((promise) => ended[promise].alive === 0)) &&
    [living, ended].every(({ replicated }) => replicated.lost + replicated.alive === 0);
  console.log(isKept ? "Passed: every guarantee held" : "FAILED: a guarantee was violated");
  process.exitCode = isKept ? 0 : 1;
}

function sumCounts(rounds: readonly Round[]): Record<(typeof PROMISES)[number], Sums> {
  function of(promise: (typeof PROMISES)[number]): Sums {
    return {
      acknowledged: sum(rounds, ({ counts }) => counts[promise].acknowledged),
      lost: sum(rounds, ({ counts }) => counts[promise].lost),
      alive: sum(rounds, ({ counts }) => counts[promise].alive),
    };
  }
  return { replicated: of("replicated"), committed: of("committed"), login: of("login") };
}

function sum(rounds: readonly Round[], figure: (round: Round) => number): number {
  return rounds.reduce((total, round) => total + figure(round), 0);
}

await main();
