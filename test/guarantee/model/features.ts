import type { Move } from "./actions.js";
import type { Look, WorldState } from "./system.js";

/** A step of a run, with the states before and after it. */
interface Step {
  readonly move: Move;
  readonly from: WorldState;
  readonly before: Look;
  readonly after: Look;
  /** The steps of the clocks after which an end is EVERYWHERE. */
  readonly waitOut: number;
}

/**
 * All that a run can have in it, and the step by which it has: one that made a difference. A failover
 * that lost nothing is none, nor is a logout that ended nobody.
 */
const SHOWN_BY = {
  "two partitions": ({ after }) => {
    const { committed } = after.authority;
    return committed.some(({ partition }) => partition !== committed[0]?.partition);
  },
  "a lost suffix": ({ before, after }) =>
    sum(after.authority.lostEnds) > sum(before.authority.lostEnds),
  "re-assertion": ({ before, after }) =>
    sum(after.authority.lostEnds) < sum(before.authority.lostEnds),
  "a cutoff with an exception": ({ move, before, after }) =>
    isSparing(move) &&
    before.authority.standings.some(
      (standing, index) => standing === "live" && after.authority.standings[index] === "revoked",
    ),
  "validations in flight": ({ move }) => isOvertaken(move, "validate"),
  "Syncs in flight": ({ move }) => isOvertaken(move, "sync"),
  "a stream in parts": ({ move, from }) => move.kind === "hear" && from.messages.length > 1,
  forgetting: ({ after }) => after.client.hasForgotten,
  "a change of L": ({ move, before, after }) =>
    move.kind === "change" && move.cost === "grants" && before.authority !== after.authority,
  "the wait-out": ({ after, waitOut }) => after.truth.ended.some((age) => age >= waitOut),
} satisfies Record<string, (step: Step) => boolean>;

/** The features of which the configurations have to have each pair. */
const FEATURES = Object.keys(SHOWN_BY) as readonly (keyof typeof SHOWN_BY)[];

const SHOWN = Object.values(SHOWN_BY);

/** The features that a step shows, a bit for each. */
export function featuresOf(step: Step): number {
  return SHOWN.reduce((bits, isShown, index) => (isShown(step) ? bits | (1 << index) : bits), 0);
}

/** Lists the pairs of features that no run has together. A run is the bits of its features. */
export function missingPairs(runs: readonly number[]): readonly string[] {
  return FEATURES.flatMap((one, index) =>
    FEATURES.slice(index + 1).flatMap((other, distance) => {
      const pair = (1 << index) | (1 << (index + 1 + distance));
      return runs.some((run) => (run & pair) === pair) ? [] : [`${one} and ${other}`];
    }),
  );
}

function isSparing(move: Move): boolean {
  return (
    move.kind === "change" &&
    move.input.kind === "write" &&
    move.input.write.kind === "logout" &&
    move.input.write.except !== undefined
  );
}

/** True where something happened to the authority while an answer was on its way. */
function isOvertaken(move: Move, kind: "validate" | "sync"): boolean {
  if (move.kind !== "answer") return false;
  const { reading, answers } = move.exchange;
  return reading.kind === kind && answers.length > 1;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
