// Runs a million schedules of the staleness guarantee's property test, on all cores.
//
// npm run suite -- schedules --minutes 10
// npm run suite -- schedules --schedules 5000 --seed 7 --workers 1

import { type ChildProcess, fork } from "node:child_process";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";

import { ROOT } from "../../kit/process/child.ts";
import { print } from "../../kit/process/print.ts";
import { SEED } from "../../kit/random/seed.ts";
import type { Batch, BatchResult } from "./batch.ts";
import { type Feature, FEATURES } from "./features.ts";

const BATCH = 500;
const SEEDS = 2 ** 31;
const PROGRESS_MS = 10_000;
/** The time that a worker gets to finish its schedule after the time limit. */
const GRACE_MS = 5_000;

interface Plan {
  readonly schedules: number;
  readonly seed: number;
  readonly minutes: number;
  readonly workers: number;
}

/** Distributes batches over workers. Each batch has its own seed, so it can be replayed alone. */
class Run {
  readonly #plan: Plan;
  readonly #startMs = performance.now();
  readonly #endMs: number;
  readonly #results: BatchResult[] = [];
  #batches = 0;

  constructor(plan: Plan) {
    this.#plan = plan;
    this.#endMs = this.#startMs + plan.minutes * 60_000;
  }

  /** Runs as many batches as the time limit allows, and returns the exit code. */
  async run(): Promise<number> {
    const { schedules, minutes, seed, workers } = this.#plan;
    print(`${schedules} schedules from seed ${seed}, ${minutes} minutes at most`);
    const progress = setInterval(() => {
      print(this.#progress());
    }, PROGRESS_MS);
    await Promise.all(
      Array.from({ length: workers }, async () => {
        await this.#work();
      }),
    );
    clearInterval(progress);
    return this.#report();
  }

  get #completed(): number {
    return this.#results.reduce((sum, { completed }) => sum + completed, 0);
  }

  get #violations(): readonly BatchResult[] {
    return this.#results.filter(({ violation }) => violation !== undefined);
  }

  async #work(): Promise<void> {
    const worker = fork(`${ROOT}test/guarantee/schedules/worker.ts`);
    const leftMs = this.#endMs - performance.now();
    const overdue = setTimeout(() => worker.kill("SIGKILL"), leftMs + GRACE_MS);
    for (let batch = this.#next(); batch !== undefined; batch = this.#next()) {
      const result = await runInWorker(worker, batch);
      if (result !== undefined) this.#results.push(result);
      else if (performance.now() < this.#endMs) throw new Error("A worker ended before its time");
    }
    clearTimeout(overdue);
    if (worker.connected) worker.disconnect();
  }

  /** Returns undefined if no batch or time is left, or if a violation was found. */
  #next(): Batch | undefined {
    const { seed, schedules } = this.#plan;
    const left = schedules - this.#batches * BATCH;
    const endsInMs = this.#endMs - performance.now();
    if (left <= 0 || endsInMs <= 0 || this.#violations.length > 0) return undefined;
    const batch = {
      seed: (seed + this.#batches) % SEEDS,
      schedules: Math.min(left, BATCH),
      endsInMs,
    };
    this.#batches += 1;
    return batch;
  }

  #progress(): string {
    const perSecond = Math.round((this.#completed * 1_000) / (performance.now() - this.#startMs));
    return `${this.#completed} of ${this.#plan.schedules} schedules, ${perSecond} a second`;
  }

  #report(): number {
    const completed = this.#completed;
    const last = (this.#plan.seed + Math.max(0, this.#batches - 1)) % SEEDS;
    print(`${this.#progress()}, ${BATCH} for each seed from ${this.#plan.seed} to ${last}`);
    for (const { seed, violation } of this.#violations) {
      print(`\n${violation?.error}\nThe shortest schedule found: ${violation?.schedule}`);
      print(`To replay it: ${replayCommand(seed)}`);
    }
    if (this.#violations.length > 0) return 1;
    if (completed === 0) {
      print("There was no time for any");
      return 1;
    }
    for (const feature of FEATURES) {
      print(`${this.#share(feature).toFixed(0).padStart(4)} % had ${feature}`);
    }
    print(`0 violations: below ${(3 / completed).toPrecision(2)} of all schedules at 95 %`);
    return 0;
  }

  #share(feature: Feature): number {
    const count = this.#results.reduce((sum, { tally }) => sum + tally[feature], 0);
    return (100 * count) / Math.max(1, this.#completed);
  }
}

/** Returns undefined if the worker exits before it finishes the batch. */
async function runInWorker(worker: ChildProcess, batch: Batch): Promise<BatchResult | undefined> {
  return await new Promise((resolve) => {
    function onExit(): void {
      resolve(undefined);
    }
    worker.once("exit", onExit);
    worker.once("message", (result) => {
      worker.off("exit", onExit);
      resolve(result as BatchResult);
    });
    worker.send(batch);
  });
}

function replayCommand(seed: number): string {
  const settings = `COATCHECK_TEST_SEED=${seed} COATCHECK_TEST_SCHEDULES=${BATCH}`;
  return `${settings} npm test -- guarantee.property`;
}

function readPlan(): Plan {
  const { values } = parseArgs({
    options: {
      schedules: { type: "string", default: "1000000" },
      seed: { type: "string", default: String(SEED) },
      minutes: { type: "string", default: "60" },
      workers: { type: "string", default: String(availableParallelism()) },
    },
  });
  function read(name: keyof typeof values): number {
    const number = Number(values[name]);
    if (number > 0) return number;
    throw new Error(`Cannot take --${name} ${values[name]}: it must be above 0`);
  }
  return {
    schedules: read("schedules"),
    seed: read("seed"),
    minutes: read("minutes"),
    workers: read("workers"),
  };
}

process.exitCode = await new Run(readPlan()).run();
