/** A promise that a history breaks. */
export interface Violation {
  /** The label of the promise in docs/internals/invariants.md, or of the rule in docs/protocol. */
  readonly label: string;
  readonly atMs: number;
  readonly sentence: string;
}

/** The result of a check: a promise without a case was not put to the test. */
export interface Finding {
  readonly label: string;
  readonly cases: number;
  readonly violations: readonly Violation[];
}

/** Looks at each case in which a promise could have been broken. `judge` says where it was. */
export function find<Case>(
  label: string,
  cases: readonly Case[],
  judge: (each: Case) => Omit<Violation, "label"> | undefined,
): Finding {
  const violations = cases.flatMap((each) => {
    const broken = judge(each);
    return broken === undefined ? [] : [{ label, ...broken }];
  });
  return { label, cases: cases.length, violations };
}
