import { createSessionClient, type SessionClient, type Validation } from "@coatcheck/client";

import { machineNowMs } from "../../base/machine-clock.js";
import { sleep } from "../../base/sleep.js";
import type {
  AnswerMessage,
  CallMessage,
  Held,
  OpenMessage,
  ServiceOptions,
  Sighting,
} from "./messages.js";

/*
 * A service that links the SDK, as a process of its own, so that its event loop is its own too. It
 * does what services do: it validates a token. And it writes down when memory last accepted it.
 */

/** The time in which memory has to answer by itself. */
const WARM_MS = 10_000;
/** The pause between two validations that memory did not keep. */
const WARM_PAUSE_MS = 50;
/** The pause between two looks into memory: the resolution of what is measured. */
const LOOK_PAUSE_MS = 1;

/** A look is no use of the session. */
const LOOK = { touch: false } as const;

class Instance {
  readonly #service: SessionClient;
  /** The instant at which looking for the present session ends. */
  #until = { ms: 0 };
  #sighting: Promise<Sighting> = Promise.resolve({ acceptedAtMs: 0, memory: "silent" });

  constructor(options: ServiceOptions) {
    this.#service = createSessionClient(options);
  }

  async answer({ name, ask }: CallMessage): Promise<Held | Sighting> {
    return name === "hold" ? await this.#hold(ask.token) : await this.#release(ask.untilMs);
  }

  async #hold(token: string): Promise<Held> {
    // One that was never released belongs to a round that failed.
    this.#until.ms = 0;
    await this.#warm(token);
    this.#until = { ms: Infinity };
    this.#sighting = this.#look(token, this.#until);
    return { boundMs: this.#service.status().maxStalenessMs };
  }

  async #release(untilMs: number): Promise<Sighting> {
    this.#until.ms = untilMs;
    return await this.#sighting;
  }

  async #warm(token: string): Promise<void> {
    const endMs = machineNowMs() + WARM_MS;
    for (;;) {
      const answer = await this.#service.validate(token, LOOK);
      if (this.#service.peek(token, LOOK)?.kind === "valid") return;
      if (machineNowMs() > endMs) throw new Error(this.#explain(answer));
      await sleep(WARM_PAUSE_MS);
    }
  }

  #explain(answer: Validation): string {
    if (answer.kind === "invalid")
      return `the test session was already invalid (${answer.outcome})`;
    if (answer.kind === "valid")
      return "the session was not cached; the authority may have turned caching off";
    const cause = this.#service.status().lastFailure?.cause;
    return `cannot validate the session: ${cause ?? "unavailable"}`;
  }

  /**
   * Looks into memory until it knows that the session has ended. A peek never asks the authority.
   * The time is taken before the look, because an acceptance counts from when it was asked for:
   * where this process stood still in between, it is too early and never too late.
   */
  async #look(token: string, until: { readonly ms: number }): Promise<Sighting> {
    let acceptedAtMs = 0;
    for (;;) {
      const lookedAtMs = machineNowMs();
      const kind = this.#service.peek(token, LOOK)?.kind;
      if (kind === "valid") acceptedAtMs = lookedAtMs;
      if (kind === "invalid") return { acceptedAtMs, memory: "knows" };
      if (lookedAtMs >= until.ms) {
        return { acceptedAtMs, memory: kind === "valid" ? "accepts" : "silent" };
      }
      await sleep(LOOK_PAUSE_MS);
    }
  }
}

function main(): void {
  // The gRPC library warns of an address without a name, which is no concern of an operator.
  process.noDeprecation = true;
  let instance: Instance | undefined;
  process.on("message", (message: OpenMessage | CallMessage) => {
    if (message.name === "open") {
      instance = new Instance(message.options);
      return;
    }
    const { id } = message;
    instance
      ?.answer(message)
      .then((answer): AnswerMessage => ({ id, answer }))
      .catch((error: unknown): AnswerMessage => ({
        id,
        why:
          error instanceof Error
            ? error.message
            : "the probe's SDK process failed with an unknown error",
      }))
      .then((answer) => process.send?.(answer))
      .catch((error: unknown) => {
        throw error;
      });
  });
  // A terminal sends Ctrl-C to every process of the group: the probe ends this one when it is done.
  process.on("SIGINT", () => undefined);
  process.once("disconnect", () => {
    process.exit();
  });
}

main();
