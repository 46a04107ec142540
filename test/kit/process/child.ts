import { spawn, type ChildProcess } from "node:child_process";
import type { Stream } from "node:stream";
import { fileURLToPath } from "node:url";

import { compiledEntry, compileTree, isCompiled } from "./compile.ts";
import { onExit } from "./on-exit.ts";

/** The repository's root folder, ending in a slash. */
export const ROOT = fileURLToPath(new URL("../../../", import.meta.url));

export interface ChildOptions {
  readonly args?: readonly string[];
  /** Added to this process's environment; `undefined` removes a variable. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Flags for node itself, such as `--expose-gc`. */
  readonly nodeArgs?: readonly string[];
  /** If set, the child gets an IPC channel, which `send` also needs. */
  readonly onMessage?: (message: unknown) => void;
  /** The complete standard input. @default none */
  readonly input?: string | Buffer | undefined;
  /** The destination of stdout and stderr. @default collected in `Child` */
  readonly output?: number | Stream | undefined;
  /** Runs it from source, as `npm start` does. @default true, unless `isCompiled` */
  readonly fromSource?: boolean;
}

/** Either `code` or `signal` is null. */
export interface ChildExit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

let compiledRoot = process.env["COATCHECK_TEST_BUILD"];

/**
 * Starts a TypeScript entry, given by its path from the repository's root. There is no wrapper
 * process, so signals reach the entry. The server and the tests' own programs run compiled, because
 * stripping their types would slow each start.
 */
export function startChild(entry: string, options: ChildOptions = {}): Child {
  const { args = [], nodeArgs = [], fromSource = !isCompiled(entry) } = options;
  const program = fromSource
    ? ["--conditions=@coatcheck/source", ...nodeArgs, entry]
    : [...nodeArgs, compiledEntry((compiledRoot ??= compileTree()), entry)];
  return startProcess(process.execPath, [...program, ...args], options);
}

/** Starts any program in the repository's root, with its output collected. */
export function startProcess(
  command: string,
  args: readonly string[],
  {
    env,
    onMessage,
    input,
    output,
  }: Pick<ChildOptions, "env" | "onMessage" | "input" | "output"> = {},
): Child {
  const child = spawn(command, args, {
    cwd: ROOT,
    env: { ...process.env, ...env },
    stdio: [
      input === undefined ? "ignore" : "pipe",
      output ?? "pipe",
      output ?? "pipe",
      ...(onMessage === undefined ? [] : ["ipc" as const]),
    ],
  });
  if (onMessage !== undefined) child.on("message", onMessage);
  child.stdin?.end(input);
  const forget = onExit(() => child.kill("SIGKILL"));
  child.once("close", forget);
  return new Child(child, `${command} ${args.join(" ")}`);
}

export class Child {
  /** Settles when the process has ended and its output is complete. */
  readonly exited: Promise<ChildExit>;
  #stdout = "";
  #stderr = "";
  #ended = false;
  readonly #process: ChildProcess;
  readonly #title: string;
  readonly #listeners = new Set<() => void>();

  constructor(child: ChildProcess, title: string) {
    this.#process = child;
    this.#title = title;
    child.stdout?.setEncoding("utf8").on("data", (text: string) => {
      this.#stdout += text;
      this.#notify();
    });
    child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      this.#stderr += text;
    });
    this.exited = new Promise((resolve) => {
      const end = (exit: ChildExit): void => {
        this.#ended = true;
        resolve(exit);
        this.#notify();
      };
      child.once("error", (error) => {
        this.#stderr += error.message;
        end({ code: 127, signal: null });
      });
      child.once("close", (code, signal) => {
        end({ code, signal });
      });
    });
  }

  get pid(): number {
    const { pid } = this.#process;
    if (pid === undefined) throw new Error(`Cannot read a pid: ${this.#title} did not start`);
    return pid;
  }

  get hasEnded(): boolean {
    return this.#ended;
  }

  /** All of standard output so far. */
  get stdout(): string {
    return this.#stdout;
  }

  /** All of standard error so far. */
  get stderr(): string {
    return this.#stderr;
  }

  /**
   * Waits for a whole line of standard output that matches, also one already printed, and
   * returns the match. Rejects when the process ends or `timeoutMs` passes first.
   */
  async waitForLine(pattern: RegExp, timeoutMs = 60_000): Promise<RegExpExecArray> {
    return await new Promise((resolve, reject) => {
      const stop = (): void => {
        clearTimeout(timer);
        this.#listeners.delete(check);
      };
      const check = (): void => {
        const match = this.#match(pattern);
        if (match !== undefined) resolve(match);
        else if (this.#ended) reject(this.#failure(`ended before it printed ${String(pattern)}`));
        else return;
        stop();
      };
      const timer = setTimeout(() => {
        stop();
        reject(this.#failure(`did not print ${String(pattern)} within ${timeoutMs} ms`));
      }, timeoutMs);
      this.#listeners.add(check);
      check();
    });
  }

  /** Sends an IPC message. Does nothing if the process has ended. */
  send(message: object): void {
    // Without a callback, a write to a process that was just killed would count as a failed start.
    if (this.#process.connected) this.#process.send(message, () => undefined);
  }

  /** Sends a signal, and waits until the process has exited. */
  async kill(signal: NodeJS.Signals = "SIGKILL"): Promise<ChildExit> {
    this.#process.kill(signal);
    return await this.exited;
  }

  /** Freezes the process (SIGSTOP): its sockets stay open, nothing in it runs. */
  pause(): void {
    this.#process.kill("SIGSTOP");
  }

  resume(): void {
    this.#process.kill("SIGCONT");
  }

  #notify(): void {
    for (const listener of [...this.#listeners]) listener();
  }

  #match(pattern: RegExp): RegExpExecArray | undefined {
    for (const line of this.#stdout.split("\n").slice(0, this.#ended ? undefined : -1)) {
      // A global or sticky pattern would remember where it stopped.
      const match = new RegExp(pattern.source, pattern.flags.replaceAll(/[gy]/g, "")).exec(line);
      if (match !== null) return match;
    }
    return undefined;
  }

  #failure(reason: string): Error {
    return new Error(`${this.#title} ${reason}\n${this.#stdout}\n${this.#stderr}`);
  }
}
