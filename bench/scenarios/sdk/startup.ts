// Start-up is mostly module loading. conda-forge's Node starts without a snapshot.

import assert from "node:assert/strict";

import { startProcess } from "../../../test/kit/process/child.ts";
import { SETUP_NOTE, startSetup } from "../../load/setup.ts";
import { startBuilt } from "../../runner/builds.ts";
import { interleave } from "../../runner/rounds.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { cleanEnvironment } from "../../runner/servers.ts";
import { cost } from "../../runner/statistics.ts";

const ROUNDS = 41;
const COMMAND = "server/src/cli/coatcheck.ts";
const USER_AGENT = "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0";

const LABELS = {
  help: "`coatcheck --help`",
  list: "`coatcheck sessions list`",
  sdk: "Importing the SDK and validating once",
};

interface Program {
  readonly entry: string;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string | undefined>>;
}

interface Case extends Program {
  /** A part of the correct output. */
  readonly expected: string;
  /** Another way to do the same. */
  readonly variant: Partial<Program> & { readonly label: string };
}

const UNCACHED = { label: "without the compile cache", env: { NODE_DISABLE_COMPILE_CACHE: "1" } };

export const scenario: Scenario = {
  title: "Start-up time",
  question: "How long does a short command take, or a process that validates one token?",
  parts: Object.keys(LABELS),
  async run(bench) {
    const { caller } = await startSetup(bench);
    const created = await runProgram(bench, {
      entry: COMMAND,
      args: ["sessions", "create", "acme", "alice", "--user-agent", USER_AGENT, "--json"],
      env: caller("login"),
    });
    const { token } = JSON.parse(created) as { token: string };
    const cases: Record<keyof typeof LABELS, Case> = {
      help: {
        entry: COMMAND,
        args: ["--help"],
        expected: "Exit codes: 0 success",
        variant: UNCACHED,
      },
      list: {
        entry: COMMAND,
        args: ["sessions", "list", "acme", "alice"],
        env: caller("operator"),
        expected: "Firefox 140 on Linux",
        variant: UNCACHED,
      },
      sdk: {
        entry: "bench/load/processes/validate-once.ts",
        env: { ...caller("orders"), TOKEN: token },
        expected: "alice",
        variant: {
          label: "with the generated gRPC client instead (the floor)",
          entry: "bench/load/processes/call-once.ts",
        },
      },
    };
    const figures: Figure[] = [];
    for (const part of bench.parts as (keyof typeof LABELS)[]) {
      figures.push(...(await compare(bench, part, cases[part])));
    }
    const { empty } = await interleave(bench, ROUNDS, {
      empty: () => timeMs(() => startProcess(process.execPath, ["--eval", ""]).exited),
    });
    return {
      figures: [...figures, cost("node", "ms", empty)],
      notes: [
        "Each time is that of a whole process, from its start to its exit, with the files in the page cache. Only the command line uses Node's compile cache. Every process printed the right result.",
        SETUP_NOTE,
      ],
    };
  },
};

async function compare(bench: Bench, part: keyof typeof LABELS, test: Case): Promise<Figure[]> {
  async function run(variant: Partial<Program> = {}): Promise<void> {
    const env = { ...test.env, ...variant.env };
    const output = await runProgram(bench, { ...test, ...variant, env });
    assert(output.includes(test.expected), output);
  }
  const rounds = await interleave(bench, ROUNDS, {
    usual: () => timeMs(() => run()),
    variant: () => timeMs(() => run(test.variant)),
  });
  return [
    cost(LABELS[part], "ms", rounds.usual),
    cost(`${LABELS[part]}, ${test.variant.label}`, "ms", rounds.variant),
  ];
}

/** Runs a program to its end, and returns its output. */
async function runProgram(bench: Bench, { entry, args = [], env }: Program): Promise<string> {
  const variables = {
    ...cleanEnvironment(),
    NODE_COMPILE_CACHE: undefined,
    NODE_DISABLE_COMPILE_CACHE: undefined,
    XDG_CACHE_HOME: bench.folder,
    ...env,
  };
  const child = startBuilt(bench, entry, { args, env: variables });
  assert.equal((await child.exited).code, 0, child.stderr);
  return child.stdout;
}

async function timeMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}
