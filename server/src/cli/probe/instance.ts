import { createSessionClient, type SessionClient, type Validation } from "@coatcheck/client";

import { machineNowMs, sleep } from "../../base/clock.ts";
import type {
  HoldResponse,
  OpenMessage,
  PollResult,
  RequestMessage,
  ResponseMessage,
  ServiceOptions,
} from "./messages.ts";

/*
 * The probe's SDK process. It runs separately so that it has its own event loop, like a real
 * service. It validates a token, and records when its cache last accepted that token.
 */

/** The time allowed for getting the session into the cache. */
const WARM_TIMEOUT_MS = 10_000;
/** The pause before validating again if the result was not cached. */
const WARM_PAUSE_MS = 50;
/** The polling interval of the cache, which is the resolution of the measurement. */
const POLL_INTERVAL_MS = 1;

/** Polling must not count as session activity, and has no device that a policy could bind. */
const POLL = { touch: false, binding: false } as const;

class CachePoller {
  readonly #options: ServiceOptions;
  #client: SessionClient | undefined;
  /** The time at which polling for the current session stops. */
  #pollUntil = { ms: 0 };
  #pollResult: Promise<PollResult> = Promise.resolve({ acceptedAtMs: 0, memory: "silent" });

  constructor(options: ServiceOptions) {
    this.#options = options;
  }

  /** Created on first use, so that a certificate file that is briefly unusable fails one round. */
  get #service(): SessionClient {
    return (this.#client ??= createSessionClient(this.#options));
  }

  async answer({ name, ask }: RequestMessage): Promise<HoldResponse | PollResult> {
    return name === "hold" ? await this.#hold(ask.token) : await this.#release(ask.untilMs);
  }

  async #hold(token: string): Promise<HoldResponse> {
    // Stop polling for a previous session, which is left over if its round failed.
    this.#pollUntil.ms = 0;
    await this.#warmCache(token);
    this.#pollUntil = { ms: Infinity };
    this.#pollResult = this.#poll(token, this.#pollUntil);
    return { boundMs: this.#service.status().maxStalenessMs };
  }

  async #release(untilMs: number): Promise<PollResult> {
    this.#pollUntil.ms = untilMs;
    return await this.#pollResult;
  }

  async #warmCache(token: string): Promise<void> {
    const endMs = machineNowMs() + WARM_TIMEOUT_MS;
    for (;;) {
      const answer = await this.#service.validate(token, POLL);
      if (this.#service.peek(token, POLL)?.kind === "valid") return;
      if (machineNowMs() > endMs) throw new Error(this.#describeCacheMiss(answer));
      await sleep(WARM_PAUSE_MS);
    }
  }

  #describeCacheMiss(answer: Validation): string {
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
  async #poll(token: string, until: { readonly ms: number }): Promise<PollResult> {
    let acceptedAtMs = 0;
    for (;;) {
      const polledAtMs = machineNowMs();
      const kind = this.#service.peek(token, POLL)?.kind;
      if (kind === "valid") acceptedAtMs = polledAtMs;
      if (kind === "invalid") return { acceptedAtMs, memory: "knows" };
      if (polledAtMs >= until.ms) {
        return { acceptedAtMs, memory: kind === "valid" ? "accepts" : "silent" };
      }
      await sleep(POLL_INTERVAL_MS);
    }
  }
}

function main(): void {
  // Hides Node's deprecation warning about an IP address as TLS server name, which grpc-js triggers
  // and an operator cannot fix.
  process.noDeprecation = true;
  let poller: CachePoller | undefined;
  process.on("message", (message: OpenMessage | RequestMessage) => {
    if (message.name === "open") {
      poller = new CachePoller(message.options);
      return;
    }
    const { id } = message;
    poller
      ?.answer(message)
      .then((answer): ResponseMessage => ({ id, answer }))
      .catch((error: unknown): ResponseMessage => ({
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
