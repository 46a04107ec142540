import { writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Child } from "../../../kit/process/child.js";
import type { WallClock } from "../../../kit/time/wall-clock.js";
import type { Order } from "../traffic/messages.js";

/** A process of ours on the site, which can be killed and started again. */
export abstract class SiteProcess {
  readonly name: string;
  readonly clock: WallClock;
  readonly #children: Child[] = [];
  #isStopping = false;
  #crash: string | undefined;

  protected constructor(name: string, clock: WallClock) {
    this.name = name;
    this.clock = clock;
  }

  /** Starts it, also again after a kill. */
  abstract start(): Promise<void>;

  /** The process as it runs now. */
  get child(): Child {
    const child = this.#children.at(-1);
    if (child === undefined) throw new Error(`${this.name} was not started`);
    return child;
  }

  /** The end of a process that nobody killed; undefined if there was none. */
  get crash(): string | undefined {
    return this.#crash;
  }

  /** Has it write what it knows, and end. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    this.order({ kind: "stop" });
    await this.child.exited;
  }

  /** Writes what its processes printed into a folder. */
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
        if (signal === "SIGKILL" || this.#isStopping) return;
        this.#crash ??= `${this.name} ended by itself, with ${signal ?? `exit code ${String(code)}`}`;
      },
      () => undefined,
    );
  }

  protected order(order: Order): void {
    this.child.send(order);
  }
}
