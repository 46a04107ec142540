// Places a revocation after each call of a request in turn, so that no position depends on the seed.

import { print } from "../../../kit/process/print.ts";
import type { SharedContext } from "./context.ts";
import {
  type Operation,
  type Options,
  type Program,
  type Scope,
  SCOPES,
  visit,
} from "./program.ts";
import { Run } from "./run.ts";
import { describeProgram, PLAIN_OPTIONS, PLAIN_PROGRAM } from "./shrink.ts";

interface Case {
  readonly operations: Operation[];
  readonly scope: Scope;
  readonly options?: Partial<Options>;
}

const REFRESH: Operation = { do: "login", user: "same", keepsData: false };
const COPY: Operation = { do: "copy", via: "data" };
const HANDLERS: Operation[][] = [
  [REFRESH],
  [COPY],
  [{ do: "login", user: "ada", keepsData: true }],
  [{ do: "regenerate" }, { do: "assign-user", user: "ada" }],
  [REFRESH, REFRESH],
  [REFRESH, COPY],
  [COPY, REFRESH],
];

export const DEFAULT_CASES: readonly Case[] = [
  { operations: [REFRESH], scope: "subject" },
  { operations: [COPY], scope: "subject" },
];

export function* allCases(): Generator<Case> {
  for (const guardsLogin of [false, true])
    for (const scope of SCOPES) {
      const login = scope === "provider" ? "provider" : "none";
      for (const operations of HANDLERS)
        yield { operations, scope, options: { guardsLogin, login } };
    }
}

/** Prints the first program with each kind of failure. */
export async function sweep(shared: SharedContext, cases: Iterable<Case>) {
  const failures = new Set<string>();
  let placed = 0;
  for (const { operations, scope, options } of cases) {
    for (let [afterCalls, calls] = [1, Infinity]; afterCalls <= calls; afterCalls++) {
      const step = visit({ operations, revocation: { scope, afterCalls } });
      const program: Program = {
        ...PLAIN_PROGRAM,
        adapter: "express-session",
        options: { ...PLAIN_OPTIONS, ...options },
        steps: [step],
      };
      const { log, oracle, revoker } = await new Run(shared, program).execute();
      calls = log.find((entry) => entry.step === step)?.exchange?.calls ?? 0;
      placed += revoker.placed.length;
      for (const kind of [...oracle.violations].filter((each) => !failures.has(each))) {
        failures.add(kind);
        print(`${kind}\n${describeProgram(program)}\n`);
      }
    }
  }
  return { failures: [...failures], placed };
}
