import assert from "node:assert/strict";

import type { Child } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";

interface Program {
  readonly name: string;
  /** The Redis port, or the health port of an instance. */
  readonly port: number;
  readonly spawn: (flags: readonly string[]) => Child;
  /** Rejects unless the process responds. */
  readonly ping: (member: Member) => Promise<unknown>;
}

/** Each split election costs the Sentinels a minute. */
export const WAIT_MS_MAX = 300_000;

export async function until(goal: string, check: () => Promise<unknown>): Promise<void> {
  const options = { timeoutMs: WAIT_MS_MAX, intervalMs: 250 };
  await eventually(async () => (await check()) !== false, options).catch((cause: unknown) => {
    throw new Error(`Timed out waiting for ${goal}`, { cause });
  });
}

/** A Redis node, a Sentinel or an authority instance. Each method verifies its effect. */
export class Member {
  readonly name: string;
  port: number;
  /** The time at which it started or resumed, or undefined while it is down on purpose. */
  upSinceMs: number | undefined;
  readonly #program: Program;
  #child: Child | undefined;

  constructor(program: Program) {
    this.name = program.name;
    this.port = program.port;
    this.#program = program;
  }

  get isUp(): boolean {
    return this.upSinceMs !== undefined;
  }

  get hasCrashed(): boolean {
    return this.isUp && this.#child?.hasEnded === true;
  }

  /** Starts the process, or resumes it if it is frozen. */
  async start(flags: readonly string[] = []): Promise<void> {
    if (this.#child?.hasEnded === false) this.#child.resume();
    else this.#child = this.#program.spawn(flags);
    await until(`${this.name} to start`, () => this.#program.ping(this));
    this.upSinceMs = performance.now();
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    const child = this.#child;
    assert(child !== undefined && !child.hasEnded, `${this.name} exited by itself`);
    this.upSinceMs = undefined;
    process.kill(child.pid, signal);
    if (signal !== "SIGSTOP") await eventually(() => child.hasEnded);
    if (signal === "SIGTERM") assert((await child.exited).code === 0, `${this.name} exited badly`);
    await assert.rejects(this.#program.ping(this), `${this.name} responds after ${signal}`);
  }
}
