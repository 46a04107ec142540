import { describe, expect, inject, it } from "vitest";

import { SEED } from "../../kit/random/seed.ts";
import { pick, seededRandom } from "../../kit/random/seeded-random.ts";
import { ACTIONS, type Rule, type Step, type Violation, World } from "./silent-failover.ts";

const TIMEOUT_MS = 3_600_000;
const RUNS = inject("isModelDeep") ? 100_000 : 1_000;

type Counterexample = readonly [trace: string, violation: Violation];

/** In a trace, a letter is an instance and a digit is the step's choice. Snapshot 0 is empty. */
const REUSE = "logOut A, failOver, logOut B";
const ONLY_CACHE_SAW = "logOut A, pull A, sync A, crash A, failOver";
const UNOBSERVED = `${ONLY_CACHE_SAW}, logOut B`;
const NEW_GENERATION = "gap, wait, pull B";
const UNDONE = "logout undone";
const STALE = "stale cache";

/** For each rule: a trace, and the violation that it causes without that rule. */
const COUNTEREXAMPLES: Readonly<Record<Rule, Counterexample>> = {
  "a new process marker opens a generation": [
    `${ONLY_CACHE_SAW}, changeMarker, pull B, logOut B`,
    STALE,
  ],
  "a pull checks observations": [REUSE, UNDONE],
  "a pull carries all observations": [`${REUSE}, logOut A`, UNDONE],
  "a pull clears only the observations that it carried": [
    "pause A, logOut A, pull A, advance, failOver, logOut B, advance",
    UNDONE,
  ],
  "an observation names the exact time of its entry": [
    "logOut A, snapshot, failOver, logOut B, returnTo 1",
    UNDONE,
  ],
  "a lost generation sets the mark": [
    `${REUSE}, logOut B, snapshot, pause A, pull A, advance, advance, failOver 1`,
    UNDONE,
  ],
  "the mark covers all earlier generations": [
    `${REUSE}, logOut B, ${NEW_GENERATION}, logOut B, snapshot, pause A, pull A, advance, advance, failOver 1`,
    UNDONE,
  ],
  "an existing mark opens no generation": [REUSE, "extra generation"],
  "the journal supplies observations": [`${REUSE}, restart A`, UNDONE],
  "every journaled event is an observation": [`${REUSE}, logOut A, restart A`, UNDONE],
  "all events of a marked generation are candidates": [REUSE, UNDONE],
  "a replay compares event ids": [
    "rotate A, snapshot, logOut A, failOver 1, logOut B",
    "rotation replayed",
  ],
  "a replay observes the newest event that it skips": [
    "logOut A, snapshot, crash A, failOver, logOut B, logOut B, pull B, returnTo 1, changeMarker",
    UNDONE,
  ],
  "a start or a gap requests a generation": [`${UNOBSERVED}, gap`, STALE],
  "Redis stores the request": [`${UNOBSERVED}, loseJournal A, pull A, crash A`, STALE],
  "the instance repeats the request": [
    `${UNOBSERVED}, snapshot, loseJournal A, pull A, failOver 1`,
    STALE,
  ],
  "a request waits for a minute": ["restart A", "extra generation"],
};

/** These traces fail with all rules. */
const LIMITS: Readonly<Record<string, Counterexample>> = {
  "only a cache saw the lost entries": [UNOBSERVED, STALE],
  "the entry is trimmed before the check": [`${REUSE}, trim`, UNDONE],
  "a slow clock gives both entries the same time": [
    "logOut A, snapshot, setClockBack, logOut A, failOver 1, logOut B",
    UNDONE,
  ],
  "the fork is forgotten, and the log is empty, when the journal returns": [
    `logOut A, crash A, failOver, ${`${NEW_GENERATION}, `.repeat(17)}restart A`,
    UNDONE,
  ],
};

const TRACES = Object.values(COUNTEREXAMPLES).map(([trace]) => parse(trace));

function parse(trace: string): Step[] {
  return trace.split(", ").map((text) => {
    const [action, target = "A"] = text.split(" ");
    const name = Math.max(0, "ABC".indexOf(target.charAt(0)));
    return { action, name, choice: Number(target.replace(/\D/, "")) } as Step;
  });
}

/** Joins up to three counterexamples, and mixes random steps into them. */
function randomRun(random: () => number, actions: readonly Step["action"][]): Step[] {
  const steps: Step[] = [];
  const noise = 0.2 + 0.6 * random();
  function below(limit: number): number {
    return Math.floor(random() * limit);
  }
  for (let part = below(3); part < 3; part += 1) {
    const shift = below(3);
    for (const step of pick(random, TRACES)) {
      while (random() < noise) {
        const action = pick(random, random() < 0.4 ? ["pull", "logOut", "snapshot"] : actions);
        steps.push({ action, name: below(3), choice: below(6) } as Step);
      }
      steps.push({ ...step, name: (step.name + shift) % 3 } as Step);
    }
  }
  return steps.filter(({ action }) => actions.includes(action));
}

function play(steps: readonly Step[], without: readonly Rule[] = []): World {
  const world = new World(without);
  for (const step of steps) world[step.action](step);
  world.finish();
  return world;
}

/** Returns the violations that no entry of `LIMITS` explains. */
function unexplained({ violations, reached }: World): Violation[] {
  const excused: Violation[] = reached.has("lost observer") ? [STALE] : [];
  if (reached.has("trim") || reached.has("same time")) excused.push(UNDONE, STALE);
  return [...violations].filter((violation) => !excused.includes(violation));
}

/** Returns the trace without the steps that the violation does not need. */
function shrink(steps: readonly Step[]): string {
  const shorter = steps
    .map((_, index) => steps.toSpliced(index, 1))
    .find((each) => unexplained(play(each)).length > 0);
  if (shorter !== undefined) return shrink(shorter);
  return steps.map((step) => `${step.action} ${"ABC".charAt(step.name)}${step.choice}`).join(", ");
}

describe("a silent failover", () => {
  it.each(["with", "without"])("is repaired %s marker changes", { timeout: TIMEOUT_MS }, (mode) => {
    const random = seededRandom(SEED);
    const all = ACTIONS.filter((action) => mode === "with" || action !== "changeMarker");
    const usual = all.filter((action) => action !== "trim" && action !== "setClockBack");
    let repaired = 0;
    for (let run = 0; run < RUNS; run += 1) {
      const steps = randomRun(random, run % 5 === 0 ? all : usual);
      const world = play(steps);
      for (const violation of unexplained(world)) expect.fail(`${violation}: ${shrink(steps)}`);
      if (world.reached.has("mark") && world.reached.has("replay")) repaired += 1;
    }
    expect(repaired).toBeGreaterThan(RUNS / 5);
  });

  it("needs more than log positions if 160 logouts overwrite 32 lost ones", () => {
    const steps = parse(
      `${"logOut A, ".repeat(32)}pull A, sync A, failOver${", logOut B".repeat(160)}`,
    );
    const rules = Object.keys(COUNTEREXAMPLES) as Rule[];
    expect([...play(steps, rules).violations]).toEqual([UNDONE, STALE]);
    expect([...play(steps).violations]).toEqual([]);
  });

  it("needs a new generation although the proxy returns to a later, abandoned one", () => {
    const abandoned = "logOut A, failOver, pull A, snapshot, logOut A, pull A, sync A, failOver";
    const steps = parse(`${abandoned}, loseJournal A, pull A, logOut B, returnTo 1`);
    expect([...play(steps).violations]).toEqual([]);
  });

  it("needs the head after a replay verified, because the event's own revision is lost", () => {
    const replayed =
      "logOut A, failOver, changeMarker, pull B, snapshot, logOut B, snapshot, crash B";
    const steps = parse(
      `${replayed}, failOver 1, pull A, logOut A, pull A, returnTo 2, changeMarker`,
    );
    const rule = "a replay observes the newest event that it skips";
    expect([...play(steps, [rule]).violations]).toEqual([UNDONE]);
    expect([...play(steps).violations]).toEqual([]);
  });

  it("needs the exact time of the entry if the new primary's clock is behind", () => {
    const steps = parse("logOut A, failOver, setClockBack, logOut B");
    const rule = "an observation names the exact time of its entry";
    expect([...play(steps, [rule]).violations]).toEqual([UNDONE]);
    expect([...play(steps).violations]).toEqual([]);
  });

  it("would let a signed session mislead a cache that starts after an unnoticed one", () => {
    function violationsOf(before: string, last: string): Violation[] {
      return [...play(parse(`${before}, logOut B, pull B, startCache B, ${last}`)).violations];
    }
    const unnoticed = "logOut A, sign, crash A, failOver";
    expect(violationsOf(unnoticed, "present")).toEqual([STALE]);
    // The new cache is safe without signed sessions, without a failover, or if that is noticed.
    expect(violationsOf(unnoticed, "sync B")).toEqual([]);
    expect(violationsOf("logOut A, sign, crash A", "present")).toEqual([]);
    expect(violationsOf("logOut A, sign, failOver", "present")).toEqual([]);
    expect(violationsOf(`${unnoticed}, changeMarker, pull B`, "present")).toEqual([]);
  });

  it.each(Object.entries(COUNTEREXAMPLES))("does harm unless %s", (rule, [trace, violation]) => {
    expect([...play(parse(trace), [rule as Rule]).violations]).toContain(violation);
    expect([...play(parse(trace)).violations]).toEqual([]);
  });

  it.each(Object.entries(LIMITS))("goes unnoticed if %s", (_, [trace, violation]) => {
    expect([...play(parse(trace)).violations]).toContain(violation);
  });
});
