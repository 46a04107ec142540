import { type ChildProcess, fork } from "node:child_process";
import { on } from "node:events";
import { extname } from "node:path";

import { machineNowMs } from "../../base/clock.ts";
import type {
  HoldResponse,
  OpenMessage,
  PollResult,
  ResponseMessage,
  SdkProcessCalls,
  ServiceOptions,
} from "./messages.ts";

export interface StepFailure {
  readonly why: string;
}

/**
 * The time that an SDK process has to respond, in addition to any requested wait. It allows for
 * starting the process.
 */
const RESPONSE_TIMEOUT_MS = 60_000;

const PROCESS_EXITED: StepFailure = { why: "the probe's SDK process exited" };

/**
 * Controls a child process that runs an SDK client. The process starts at the first request, and
 * restarts at the next request if it has exited or timed out.
 */
export class SdkProcess {
  readonly #options: ServiceOptions;
  #child: ChildProcess | undefined;
  #lastId = 0;
  #isClosed = false;

  constructor(options: ServiceOptions) {
    this.#options = options;
  }

  /** The authority address that this SDK process connects to. */
  get target(): string {
    return this.#options.target;
  }

  /** Makes the SDK process cache a session, and then poll its cache for that session. */
  async hold(token: string): Promise<HoldResponse | StepFailure> {
    return await this.#call("hold", { token }, RESPONSE_TIMEOUT_MS);
  }

  /** Returns when the cache last accepted the session, after at most `pollForMs` of polling. */
  async release(pollForMs: number): Promise<PollResult | StepFailure> {
    return await this.#call(
      "release",
      { untilMs: machineNowMs() + pollForMs },
      pollForMs + RESPONSE_TIMEOUT_MS,
    );
  }

  /** Kills the process, even if it is frozen. A pending request gets no response. */
  close(): void {
    this.#isClosed = true;
    this.#kill();
  }

  #kill(): void {
    this.#child?.kill("SIGKILL");
    this.#child = undefined;
  }

  async #call<Name extends keyof SdkProcessCalls>(
    name: Name,
    ask: SdkProcessCalls[Name]["ask"],
    timeoutMs: number,
  ): Promise<SdkProcessCalls[Name]["answer"] | StepFailure> {
    if (this.#isClosed) return PROCESS_EXITED;
    this.#child ??= this.#start();
    this.#lastId += 1;
    const id = this.#lastId;
    const options = { signal: AbortSignal.timeout(timeoutMs), close: ["exit"] };
    const messages = on(this.#child, "message", options) as AsyncIterable<[ResponseMessage]>;
    this.#child.send({ id, name, ask });
    try {
      for await (const [message] of messages) {
        if (message.id !== id) continue;
        return message.why === undefined
          ? (message.answer as SdkProcessCalls[Name]["answer"])
          : { why: message.why };
      }
      return PROCESS_EXITED;
    } catch {
      this.#kill();
      return { why: "the probe's SDK process did not respond in time" };
    }
  }

  #start(): ChildProcess {
    // A clone runs the source, and a package its build.
    const child = fork(new URL(`instance${extname(import.meta.url)}`, import.meta.url), [], {
      stdio: ["ignore", "ignore", "inherit", "ipc"],
      // Certificates are Buffers, which JSON serialization would not preserve.
      serialization: "advanced",
    });
    child.once("exit", () => {
      if (this.#child === child) this.#child = undefined;
    });
    child.send({ name: "open", options: this.#options } satisfies OpenMessage);
    return child;
  }
}
