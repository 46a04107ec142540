import { type ChildProcess, fork } from "node:child_process";
import { on } from "node:events";
import { fileURLToPath } from "node:url";

import { machineNowMs } from "../../base/machine-clock.js";
import type {
  AnswerMessage,
  Held,
  InstanceCalls,
  OpenMessage,
  ServiceOptions,
  Sighting,
} from "./messages.js";

/** Something that could not be found out, and why. */
export interface Unknown {
  readonly why: string;
}

/** The time an instance has to answer beyond what it was asked to wait: it may have to start first. */
const ANSWER_MS = 60_000;

const ENDED: Unknown = { why: "the probe's SDK process exited" };

/**
 * An instance of the SDK, in a process of its own. The process starts with the first request, and
 * anew with the next one after it has ended or did not answer.
 */
export class InstanceProcess {
  readonly #options: ServiceOptions;
  #child: ChildProcess | undefined;
  #lastId = 0;
  #isClosed = false;

  constructor(options: ServiceOptions) {
    this.#options = options;
  }

  /** The address that the instance was given. */
  get target(): string {
    return this.#options.target;
  }

  /** Has the instance hold a session in memory, and look at it from then on. */
  async hold(token: string): Promise<Held | Unknown> {
    return await this.#ask("hold", { token }, ANSWER_MS);
  }

  /** Asks when memory last accepted the session. It is looked at for so many ms more at most. */
  async release(lookMs: number): Promise<Sighting | Unknown> {
    return await this.#ask("release", { untilMs: machineNowMs() + lookMs }, lookMs + ANSWER_MS);
  }

  /** Ends the process, also one that stands still. A request on its way gets no answer. */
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
      // Certificates are buffers, which JSON has none of.
      serialization: "advanced",
    });
    child.once("exit", () => {
      if (this.#child === child) this.#child = undefined;
    });
    child.send({ name: "open", options: this.#options } satisfies OpenMessage);
    return child;
  }
}
