import { type ChildProcess, fork } from "node:child_process";
import { on } from "node:events";
import { fileURLToPath } from "node:url";

import { machineNowMs } from "../../base/clock.js";
import type {
  AnswerMessage,
  Held,
  InstanceCalls,
  OpenMessage,
  ServiceOptions,
  Sighting,
} from "./messages.js";

export interface Unknown {
  readonly why: string;
}

/**
 * The time that an SDK process has to respond, in addition to any requested wait. It allows for
 * starting the process.
 */
const ANSWER_MS = 60_000;

const ENDED: Unknown = { why: "the probe's SDK process exited" };

/**
 * Controls a child process that runs an SDK client. The process starts at the first request, and
 * restarts at the next request if it has exited or timed out.
 */
export class InstanceProcess {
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
  async hold(token: string): Promise<Held | Unknown> {
    return await this.#ask("hold", { token }, ANSWER_MS);
  }

  /** Returns when the cache last accepted the session, after polling for at most `lookMs` more. */
  async release(lookMs: number): Promise<Sighting | Unknown> {
    return await this.#ask("release", { untilMs: machineNowMs() + lookMs }, lookMs + ANSWER_MS);
  }

  /** Kills the process, even if it is frozen. A pending request gets no response. */
  close(): void {
    this.#isClosed = true;
    this.#end();
  }

  #end(): void {
    this.#child?.kill("SIGKILL");
    this.#child = undefined;
  }

  async #ask<Name extends keyof InstanceCalls>(
    name: Name,
    ask: InstanceCalls[Name]["ask"],
    withinMs: number,
  ): Promise<InstanceCalls[Name]["answer"] | Unknown> {
    if (this.#isClosed) return ENDED;
    this.#child ??= this.#start();
    this.#lastId += 1;
    const id = this.#lastId;
    const options = { signal: AbortSignal.timeout(withinMs), close: ["exit"] };
    const messages = on(this.#child, "message", options) as AsyncIterable<[AnswerMessage]>;
    this.#child.send({ id, name, ask });
    try {
      for await (const [message] of messages) {
        if (message.id !== id) continue;
        return message.why === undefined
          ? (message.answer as InstanceCalls[Name]["answer"])
          : { why: message.why };
      }
      return ENDED;
    } catch {
      this.#end();
      return { why: "the probe's SDK process did not respond in time" };
    }
  }

  #start(): ChildProcess {
    const child = fork(fileURLToPath(new URL("instance.js", import.meta.url)), [], {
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
