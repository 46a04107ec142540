import * as fc from "fast-check";

/*
 * A step of a random sequence is an operation plus small numbers that select its arguments. The
 * numbers are valid whatever the earlier steps did, so a failing sequence shrinks well.
 */

/** The relative frequency of each operation. */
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
  sweep: 2,
  reap: 2,
  "set-incident": 1,
  advance: 6,
  fork: 1,
  pull: 2,
  "read-audit": 1,
  "append-denied": 1,
  measure: 1,
} as const;

/** A store operation, or a change to its environment such as a clock advance or a failover. */
type StepKind = keyof typeof WEIGHTS;

/** One step of a random sequence. */
export interface Step {
  readonly kind: StepKind;
  /** Selects a session, counting from the newest. An index out of range selects an unknown id. */
  readonly session: number;
  /**
   * Selects one of its tokens, counting from the newest. An index out of range selects a wrong
   * token.
   */
  readonly token: number;
  /** Selects the request id. 0 means no request id. */
  readonly request: number;
  /** Selects the remaining arguments. Each operation interprets it differently. */
  readonly variant: number;
  /** Selects a duration or a time, such as the length of a clock advance. */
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
