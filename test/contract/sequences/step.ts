import fc from "fast-check";

/*
 * One step of a random sequence: the operation, and small numbers that pick what it is about. The
 * numbers mean the same whatever the sequence did before, so a failing one shrinks well.
 */

/** The operations with their weights: how often each is drawn. */
const WEIGHTS = {
  create: 7,
  validate: 8,
  "validate-batch": 1,
  touch: 2,
  read: 1,
  list: 2,
  find: 1,
  update: 3,
  history: 3,
  rewrite: 1,
  rotate: 6,
  replace: 2,
  recover: 6,
  revoke: 3,
  "revoke-subject": 2,
  "revoke-tenant": 2,
  "revoke-all": 1,
  "revoke-device": 2,
  settle: 2,
  reap: 2,
  "set-incident": 1,
  advance: 6,
  fork: 1,
  pull: 2,
  "read-audit": 1,
  "append-denied": 1,
  measure: 1,
} as const;

/** An operation of the store, or a change of what is around it. */
type StepKind = keyof typeof WEIGHTS;

/** One step. */
export interface Step {
  readonly kind: StepKind;
  /** The session, counted from the newest; beyond the last one: none. */
  readonly session: number;
  /** The one of its tokens, counted from the newest; beyond the last one: a guess. */
  readonly token: number;
  /** The number of the request id: 0 is none. */
  readonly request: number;
  /** The variant of the rest; each operation reads it in its own way. */
  readonly variant: number;
  /** The time: the length of an advance, elsewhere an age or an instant. */
  readonly time: number;
}

const kind = fc.oneof(
  ...Object.entries(WEIGHTS).map(([name, weight]) => ({
    weight,
    arbitrary: fc.constant(name as StepKind),
  })),
);

/** A random sequence of at most `length` steps. */
export function sequenceOf(length: number): fc.Arbitrary<readonly Step[]> {
  return fc.array(
    fc.record({
      kind,
      session: fc.nat({ max: 5 }),
      token: fc.nat({ max: 6 }),
      request: fc.nat({ max: 3 }),
      variant: fc.nat({ max: 65_535 }),
      time: fc.nat({ max: 65_535 }),
    }),
    { minLength: 1, maxLength: length, size: "max" },
  );
}
