// `npm run test:schedules`: a million schedules of the test of the promise, on all cores.
//
//   npm run test:schedules -- --minutes 10                  as many as there is time for
//   npm run test:schedules -- --schedules 5000 --seed 7 --workers 1

import { type ChildProcess, fork } from "node:child_process";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";

import { ROOT } from "../../kit/process/child.js";
import { SEED } from "../../kit/random/seed.js";
import type { Batch, BatchResult } from "./batch.js";
import { type Feature, FEATURES } from "./features.js";

const BATCH = 500;
const SEEDS = 2 ** 31;
const PROGRESS_MS = 10_000;
/** The time in which a worker finishes its schedule after the end. */
const GRACE_MS = 5_000;

/** The schedules to play, and the time for them. */
interface Plan {
  readonly schedules: number;
  readonly seed: number;
  readonly minutes: number;
  readonly workers: number;
}

/** A run over several workers. Each batch has the next seed, so that it can be played alone. */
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

  /** Plays everything that there is time for. Returns the exit code. */
  async play(): Promise<number> {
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

  get #played(): number {
    return this.#results.reduce((sum, { played }) => sum + played, 0);
  }

  get #violations(): readonly BatchResult[] {
    return this.#results.filter(({ violation }) => violation !== undefined);
  }

  async #work(): Promise<void> {
    const worker = fork(`${ROOT}test/guarantee/schedules/worker.ts`);
    const leftMs = this.#endMs - performance.now();
    const overdue = setTimeout(() => worker.kill("SIGKILL"), leftMs + GRACE_MS);
    for (let batch = this.#next(); batch !== undefined; batch = this.#next()) {
      const result = await playedBy(worker, batch);
      if (result !== undefined) this.#results.push(result);
      else if (performance.now() < this.#endMs) throw new Error("A worker ended before its time");
    }
    clearTimeout(overdue);
    if (worker.connected) worker.disconnect();
  }

  /** The next batch; undefined where all are begun, time is over or a violation was found. */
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
    const perSecond = Math.round((this.#played * 1_000) / (performance.now() - this.#startMs));
    return `${this.#played} of ${this.#plan.schedules} schedules, ${perSecond} a second`;
  }

  #report(): number {
    const played = this.#played;
    const last = (this.#plan.seed + Math.max(0, this.#batches - 1)) % SEEDS;
    print(`${this.#progress()}, ${BATCH} for each seed from ${this.#plan.seed} to ${last}`);
    for (const { seed, violation } of this.#violations) {
      print(`\n${violation?.error}\nThe shortest schedule found: ${violation?.schedule}`);
      print(`To replay it: ${replayOf(seed)}`);
    }
    if (this.#violations.length > 0) return 1;
    if (played === 0) {
      print("There was no time for any");
      return 1;
    }
    for (const feature of FEATURES) {
      print(`${this.#share(feature).toFixed(0).padStart(4)} % had ${feature}`);
    }
    print(`0 violations: below ${(3 / played).toPrecision(2)} of all schedules at 95 %`);
    return 0;
  }

  /** The percentage of schedules that came to something. */
  #share(feature: Feature): number {
    const had = this.#results.reduce((sum, { tally }) => sum + tally[feature], 0);
    return (100 * had) / Math.max(1, this.#played);
  }
}

/** Has a worker play a batch; undefined where it ends before it has. */
async function playedBy(worker: ChildProcess, batch: Batch): Promise<BatchResult | undefined> {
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

function replayOf(seed: number): string {
  const settings = `COATCHECK_TEST_SEED=${seed} COATCHECK_TEST_SCHEDULES=${BATCH}`;
  return `${settings} npm test -- promise.property`;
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

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

process.exitCode = await new Run(readPlan()).play();
