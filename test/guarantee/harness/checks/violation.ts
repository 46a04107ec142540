export interface Violation {
  /** The label of an invariant in docs/internals/invariants.md, or of a rule in docs/protocol. */
  readonly label: string;
  readonly atMs: number;
  readonly sentence: string;
}

/** With zero `cases`, the run did not test the invariant. */
export interface CheckResult {
  readonly label: string;
  readonly cases: number;
  readonly violations: readonly Violation[];
}

/** Applies `check` to each case in which an invariant could have been violated. */
export function checkCases<Case>(
  label: string,
  cases: readonly Case[],
  check: (each: Case) => Omit<Violation, "label"> | undefined,
): CheckResult {
  const violations = cases.flatMap((each) => {
    const violation = check(each);
    return violation === undefined ? [] : [{ label, ...violation }];
  });
  return { label, cases: cases.length, violations };
}
