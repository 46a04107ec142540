import { createSessionClient, type SessionClient, type Validation } from "@coatcheck/client";

import { machineNowMs, sleep } from "../../base/clock.js";
import type {
  AnswerMessage,
  CallMessage,
  Held,
  OpenMessage,
  ServiceOptions,
  Sighting,
} from "./messages.js";

/*
 * The probe's SDK process. It runs separately so that it has its own event loop, like a real
 * service. It validates a token, and records when its cache last accepted that token.
 */

/** The time allowed for getting the session into the cache. */
const WARM_MS = 10_000;
/** The pause before validating again if the result was not cached. */
const WARM_PAUSE_MS = 50;
/** The polling interval of the cache, which is the resolution of the measurement. */
const LOOK_PAUSE_MS = 1;

/** Polling must not count as session activity. */
const LOOK = { touch: false } as const;

class Instance {
  readonly #options: ServiceOptions;
  #client: SessionClient | undefined;
  /** The time at which polling for the current session stops. */
  #until = { ms: 0 };
  #sighting: Promise<Sighting> = Promise.resolve({ acceptedAtMs: 0, memory: "silent" });

  constructor(options: ServiceOptions) {
    this.#options = options;
  }

  /** Created on first use, so that a certificate file that is briefly unusable fails one round. */
  get #service(): SessionClient {
    return (this.#client ??= createSessionClient(this.#options));
  }

  async answer({ name, ask }: CallMessage): Promise<Held | Sighting> {
    return name === "hold" ? await this.#hold(ask.token) : await this.#release(ask.untilMs);
  }

  async #hold(token: string): Promise<Held> {
    // Stop polling for a previous session, which is left over if its round failed.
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
   * Polls the cache until it reports the session as invalid. `peek` never calls the authority. The
   * time is read before each poll, because the guarantee counts from the start of a validation. A
   * pause of this process can therefore make the recorded time too early, but never too late.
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
  // Hides Node's deprecation warning about an IP address as TLS server name, which grpc-js triggers
  // and an operator cannot fix.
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
  // A terminal sends Ctrl-C to the whole process group. Ignore it, because the parent stops this
  // process.
  process.on("SIGINT", () => undefined);
  process.once("disconnect", () => {
    process.exit();
  });
}

main();
