import type { Action } from "./actions.ts";
import type { StateView, SystemState } from "./system.ts";

interface Step {
  readonly action: Action;
  readonly from: SystemState;
  readonly before: StateView;
  readonly after: StateView;
  /** The ticks after which a revocation is reported as propagated EVERYWHERE (I13). */
  readonly everywhereTicks: number;
}

/**
 * The features of a run, each with a predicate that detects it in a step. Only steps with an effect
 * count, so a failover that loses nothing and a logout that revokes nothing do not.
 */
const DETECTORS = {
  "two partitions": ({ after }) => {
    const { committed } = after.authority;
    return committed.some(({ partition }) => partition !== committed[0]?.partition);
  },
  "a lost suffix": ({ before, after }) =>
    sum(after.authority.lostRevocations) > sum(before.authority.lostRevocations),
  "a replay": ({ before, after }) =>
    sum(after.authority.lostRevocations) < sum(before.authority.lostRevocations),
  "a cutoff with an exception": ({ action, before, after }) =>
    isLogoutWithExemption(action) &&
    before.authority.statuses.some(
      (status, index) => status === "live" && after.authority.statuses[index] === "revoked",
    ),
  "validations in flight": ({ action }) => isOvertaken(action, "validate"),
  "Syncs in flight": ({ action }) => isOvertaken(action, "sync"),
  "a stream in parts": ({ action, from }) =>
    action.kind === "deliver-message" && from.messages.length > 1,
  "an eviction": ({ after }) => after.client.hasEvicted,
  "a change of L": ({ action, before, after }) =>
    action.kind === "change" && action.cost === "grants" && before.authority !== after.authority,
  "an EVERYWHERE wait": ({ after, everywhereTicks }) =>
    after.truth.ended.some((age) => age >= everywhereTicks),
} satisfies Record<string, (step: Step) => boolean>;

/** The configurations must cover every pair of these. */
const FEATURES = Object.keys(DETECTORS) as readonly (keyof typeof DETECTORS)[];

const PREDICATES = Object.values(DETECTORS);

/** Returns the bit mask of a step's features. */
export function featuresOf(step: Step): number {
  return PREDICATES.reduce(
    (bits, isPresent, index) => (isPresent(step) ? bits | (1 << index) : bits),
    0,
  );
}

/** Lists the pairs of features that occur together in none of the runs' bit masks. */
export function missingPairs(runs: readonly number[]): readonly string[] {
  return FEATURES.flatMap((one, index) =>
    FEATURES.slice(index + 1).flatMap((other, distance) => {
      const pair = (1 << index) | (1 << (index + 1 + distance));
      return runs.some((run) => (run & pair) === pair) ? [] : [`${one} and ${other}`];
    }),
  );
}

function isLogoutWithExemption(action: Action): boolean {
  return (
    action.kind === "change" &&
    action.input.kind === "write" &&
    action.input.write.kind === "logout" &&
    action.input.write.except !== undefined
  );
}

/** True if the authority's state changed while this request was in flight. */
function isOvertaken(action: Action, kind: "validate" | "sync"): boolean {
  if (action.kind !== "response") return false;
  const { request, responses } = action.exchange;
  return request.kind === kind && responses.length > 1;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
