// fast-check's own shrinking needs thousands of runs for a program. This needs a few dozen.

import { type Options, type Program, type Step, visit } from "./program.ts";

export const PLAIN_PROGRAM = {
  oldStore: "none",
  userKey: "passport",
  name: "connect.sid",
  sameSite: "lax",
  firstUser: "ada",
} as const;
export const PLAIN_OPTIONS: Options = {
  rolling: false,
  saveUninitialized: false,
  maxAge: null,
  unset: "keep",
  hasSubject: false,
  rotates: false,
  guardsLogin: false,
  login: "none",
};

/** Returns a program that still fails, and from which no single part can be removed. */
export async function shrink(
  program: Program,
  fails: (smaller: Program) => Promise<boolean>,
): Promise<Program> {
  let smallest = program;
  // After a success, the next candidate has the same index. Repeat until a whole pass finds none.
  for (let [index, failed] = [0, 0]; ;) {
    const candidates = smallerPrograms(smallest);
    const candidate = candidates[index % candidates.length];
    if (candidate === undefined || failed >= candidates.length) return smallest;
    if (await fails(candidate)) [smallest, failed] = [candidate, 0];
    else [index, failed] = [index + 1, failed + 1];
  }
}

/** Writes a program with one line for each step, and leaves out the values that it shrinks to. */
export function describeProgram({ steps, options, ...rest }: Program): string {
  const lines = steps.map(
    ({ do: name, ...step }) =>
      `  ${name} ${JSON.stringify("options" in step ? nonDefaults(step.options, PLAIN_OPTIONS) : nonDefaults(step, visit()))}`,
  );
  const setup = { ...nonDefaults(rest, PLAIN_PROGRAM), ...nonDefaults(options, PLAIN_OPTIONS) };
  return [`  ${JSON.stringify(setup, (_key, value: unknown) => value ?? null)}`, ...lines].join(
    "\n",
  );
}

function smallerPrograms(program: Program): Program[] {
  const { steps } = program;
  return [
    ...steps.map((_, index) => ({ ...program, steps: steps.toSpliced(-index - 1, 1) })),
    ...resets(program, PLAIN_PROGRAM),
    ...resets(program.options, PLAIN_OPTIONS).map((options) => ({ ...program, options })),
    ...steps.flatMap((step, index) =>
      smallerSteps(step).map((smaller) => ({ ...program, steps: steps.with(index, smaller) })),
    ),
  ];
}

function smallerSteps(step: Step): Step[] {
  if (step.do === "deploy")
    return resets(step.options, PLAIN_OPTIONS).map((options) => ({ ...step, options }));
  if (step.do !== "request") return [];
  const { operations, gates } = step;
  return [
    ...resets(step, visit()),
    ...(operations.length > 1
      ? operations.map((_, index) => ({ ...step, operations: operations.toSpliced(index, 1) }))
      : []),
    ...(gates.length > 1 ? gates.map((gate) => ({ ...step, gates: [gate] })) : []),
  ];
}

/** Returns a copy of `value` for each field that can be reset to its usual value. */
function resets<Value extends object>(value: Value, defaults: Partial<Value>): Value[] {
  return Object.keys(nonDefaults(value, defaults))
    .filter((key) => key in defaults)
    .map((key) => ({ ...value, [key]: defaults[key as keyof Value] }));
}

function nonDefaults(value: object, defaults: object): object {
  return Object.fromEntries(
    Object.entries(value).filter(
      ([key, each]) => JSON.stringify(each) !== JSON.stringify(Reflect.get(defaults, key)),
    ),
  );
}
