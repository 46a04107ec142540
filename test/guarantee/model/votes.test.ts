import { describe, expect, inject, it } from "vitest";

import { SEED } from "../../kit/random/seed.ts";
import { pick, seededRandom } from "../../kit/random/seeded-random.ts";
import { ACTIONS, type Condition, type Step, World } from "./votes.ts";

const TIMEOUT_MS = 3_600_000;
const RUNS = inject("isModelDeep") ? 500_000 : 5_000;

const OLD_PRIMARY = "an old primary is trusted again";

/** In a trace, "vote A1" is a vote of voter A on primary 1. Primary 0 is the oldest. */
const ELECTION = "vote A1, vote B1, vote A1, probe A1, vote A1, vote B1";
const FAILOVER = `promote, ${ELECTION}`;
const OLD_MAJORITY = "probe A0, vote A0, vote C0";
const ALL_RETURN = "vote A0, vote A0, vote B0, vote C0, vote A0, vote B0";
const FAILBACK = `failBack A0, ${ALL_RETURN}, ${OLD_MAJORITY}`;
const UNDONE = "a logout is undone";

/** For each condition: a trace, and the violation that it causes without that condition. */
const COUNTEREXAMPLES: Readonly<Record<Condition, readonly [string, string]>> = {
  "a vote answers only the probes that its voter has read": [
    `voteSlowly A0, ${FAILOVER}, probe A0, deliver A0, vote C0`,
    OLD_PRIMARY,
  ],
  "the highest voted generation is on disk": [
    `promote, reopen A0, probe A0, vote A0, vote B0, restart A0, restart B0, ${ELECTION}`,
    "a lower generation is trusted",
  ],
  "a vote counts only in its own generation": [
    `promote, probe A1, voteSlowly A1, ${ELECTION}, probe A0, deliver A0, vote C0`,
    OLD_PRIMARY,
  ],
  "a superseded primary refuses votes": [`${FAILOVER}, vote A0, ${OLD_MAJORITY}`, OLD_PRIMARY],
  "only the holder of a name votes": [
    `${FAILOVER}, loseJournal A0, vote A0, ${OLD_MAJORITY}`,
    OLD_PRIMARY,
  ],
  "a primary is elected only once": [
    "promote, vote A1, vote A0, vote A0, vote C0, vote B1, vote C1, vote C1",
    "the newest primary is superseded",
  ],
  "an answer counts only if its voter has stored the election": [
    `promote, probe A1, vote A1, vote B1, vote A0, ${OLD_MAJORITY}`,
    OLD_PRIMARY,
  ],
  "at most one journal is lost at a time": [
    `${FAILOVER}, loseJournal A0, loseJournal B0, wait, vote A0, vote B0, vote C0, ${OLD_MAJORITY}`,
    OLD_PRIMARY,
  ],
  "a replaced journal is not used again": [
    "loseJournal A0, wait, vote A0, vote B0, vote C0, vote A0, " +
      `findJournal A0, ${FAILOVER}, findJournal A0, ${OLD_MAJORITY}`,
    OLD_PRIMARY,
  ],
  "every name has a holder before a failover": [
    `${FAILOVER.replaceAll("A", "C")}, loseJournal C0, vote C0, ${OLD_MAJORITY}`,
    OLD_PRIMARY,
  ],
  "a restarted primary does not look promoted": [
    `${FAILOVER}, reopen A0, vote A0, vote C0, vote A0, ${OLD_MAJORITY}`,
    OLD_PRIMARY,
  ],
  "a promoted primary is elected before the next failover": [
    `promote, ${FAILOVER.replaceAll("1", "2")}, vote A1, ${ELECTION}`,
    OLD_PRIMARY,
  ],
  "a failback needs a newer epoch": [`${FAILOVER}, ${ALL_RETURN}, ${OLD_MAJORITY}`, OLD_PRIMARY],
  "a failback needs all three voters": [`${FAILOVER}, logOut C1, ${FAILBACK}`, UNDONE],
  "a failback needs undamaged journals": [
    `${FAILOVER}, logOut C1, damageJournal C1, ${FAILBACK}`,
    UNDONE,
  ],
  // C misses the first logout, and the two voters that read it get new disks in turn.
  "a failback needs two journals that are older than the data": [
    `${FAILOVER}, logOutAtNonVoter, vote A1, vote B1, logOutAtNonVoter, loseJournal A1, wait, ` +
      `vote A1, vote B1, vote C1, vote A1, loseJournal B1, ${FAILBACK}`,
    UNDONE,
  ],
  "a voter of 483b531e does not consent to a failback": [
    `${FAILOVER}, logOut C1, damageJournal C1, downgrade C1, ${FAILBACK}`,
    UNDONE,
  ],
  "a non-voter replays while a failback waits": [
    `${FAILOVER}, logOutAtNonVoter, ${FAILBACK}`,
    UNDONE,
  ],
};

const TRACES = Object.values(COUNTEREXAMPLES).map(([trace]) => parse(trace));

function parse(trace: string): Step[] {
  return trace.split(", ").map((text) => {
    const [action, target = "A0"] = text.split(" ");
    const name = "ABC".indexOf(target.charAt(0));
    return { action, name, primary: Number(target.charAt(1)), choice: 0 } as Step;
  });
}

/**
 * Joins two counterexamples, one for each failover, and mixes random steps into them. Purely random
 * runs seldom come close to a violation.
 */
function randomRun(random: () => number): Step[] {
  const steps: Step[] = [];
  const noise = 0.2 + 0.6 * random();
  function below(limit: number): number {
    return Math.floor(random() * limit);
  }
  for (const failover of [0, 1]) {
    const shift = below(3);
    for (const { action, name, primary } of pick(random, TRACES)) {
      while (random() < noise) {
        const extra = random() < 0.5 ? "vote" : pick(random, ACTIONS);
        steps.push({ action: extra, name: below(3), primary: below(3), choice: below(4) } as Step);
      }
      const moved = { name: (name + shift) % 3, primary: primary + failover };
      steps.push({ action, ...moved, choice: 0 } as Step);
    }
  }
  return steps;
}

function play(steps: readonly Step[], without?: Condition): World {
  const world = new World(without);
  for (const step of steps) if (world.violation === undefined) world[step.action](step);
  return world;
}

/** Removes every step that the violation does not need. */
function shrink(steps: readonly Step[]): readonly Step[] {
  const shorter = steps
    .map((_, index) => steps.toSpliced(index, 1))
    .find((each) => play(each).violation !== undefined);
  return shorter === undefined ? steps : shrink(shorter);
}

describe("the vote", () => {
  it(
    "never returns to an old primary or a lower generation by itself, keeps logouts through a failback, and never refuses the newest primary",
    { timeout: TIMEOUT_MS },
    () => {
      const random = seededRandom(SEED);
      const reached = { secondFailover: 0, takeover: 0, failback: 0 };
      for (let run = 0; run < RUNS; run += 1) {
        const steps = randomRun(random);
        const { violation, trusted, takeovers, failbacks } = play(steps);
        if (violation !== undefined) expect.fail(`${violation}: ${JSON.stringify(shrink(steps))}`);
        if (trusted.primary >= 2) reached.secondFailover += 1;
        if (trusted.primary > 0 && takeovers > 0) reached.takeover += 1;
        if (failbacks > 0) reached.failback += 1;
      }

      process.stdout.write(`${RUNS} runs of the vote: ${JSON.stringify(reached)}\n`);
      expect(reached.secondFailover).toBeGreaterThan(RUNS / 50);
      expect(reached.takeover).toBeGreaterThan(RUNS / 50);
      expect(reached.failback).toBeGreaterThan(RUNS / 50);
    },
  );

  it.each(["wait", "loseJournal A1"])("trusts a primary again after %s and a failback", (step) => {
    const world = play(parse(`${FAILOVER}, logOut C1, ${step}, ${FAILBACK}, vote B0`));
    expect(world).toMatchObject({ violation: undefined, trusted: { primary: 2 } });
  });

  it.each(Object.entries(COUNTEREXAMPLES))("fails unless %s", (condition, [trace, violation]) => {
    expect(play(parse(trace), condition as Condition).violation).toBe(violation);
    expect(play(parse(trace)).violation).toBeUndefined();
  });
});
