import { writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Child } from "../../../kit/process/child.ts";
import type { WallClock } from "../../../kit/time/wall-clock.ts";
import type { Command } from "../traffic/messages.ts";

export abstract class RestartableProcess {
  readonly name: string;
  readonly clock: WallClock;
  readonly #children: Child[] = [];
  #isStopping = false;
  #terminated: Child | undefined;
  #crash: string | undefined;

  protected constructor(name: string, clock: WallClock) {
    this.name = name;
    this.clock = clock;
  }

  /** Also restarts the process after a kill. */
  abstract start(): Promise<void>;

  get child(): Child {
    const child = this.#children.at(-1);
    if (child === undefined) throw new Error(`${this.name} was not started`);
    return child;
  }

  /** Describes the first unexpected exit, if there was one. */
  get crash(): string | undefined {
    return this.#crash;
  }

  /** Asks the process to flush its history and exit. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    this.send({ kind: "stop" });
    await this.child.exited;
  }

  /** Sends SIGTERM. It counts as a crash unless the process exits cleanly within `withinMs`. */
  async terminate(withinMs: number): Promise<void> {
    const { child } = this;
    const startMs = performance.now();
    this.#terminated = child;
    const { code } = await child.kill("SIGTERM");
    const tookMs = performance.now() - startMs;
    if (code === 0 && tookMs < withinMs) return;
    this.#crash ??= `${this.name} exited with ${String(code)}, ${tookMs.toFixed(0)} ms after SIGTERM`;
  }

  writeLogs(folder: string): void {
    const printed = this.#children.map(
      ({ pid, stdout, stderr }) => `pid ${pid}\n${stdout}${stderr}`,
    );
    writeFileSync(join(folder, `${this.name}.log`), printed.join("\n"));
  }

  protected run(child: Child): void {
    this.#children.push(child);
    child.exited.then(
      ({ code, signal }) => {
        if (signal === "SIGKILL" || this.#isStopping || child === this.#terminated) return;
        this.#crash ??= `${this.name} exited unexpectedly with ${signal ?? `exit code ${String(code)}`}`;
      },
      () => undefined,
    );
  }

  protected send(command: Command): void {
    this.child.send(command);
  }
}
