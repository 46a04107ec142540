import { machineNowMs } from "#server/base/clock.js";
import type { SessionClient, Validation } from "@coatcheck/client";

import type { HistoryWriter, Validated } from "../history.js";
import type { Issued, Revoked } from "./messages.js";

/** The time until a token is asked about again that the authority answered for, in ms. */
const ASKED_AGAIN_MS = 50;
/** The same for a token that has ended: so much, or this part of the time since then. */
const ENDED_AGAIN_MS = 200;
const ENDED_AGAIN_PART = 0.3;
/** The time for which a token is asked about after its end, in ms. Later it would be reuse. */
const REMEMBERED_MS = 20_000;
/** The longest time that one record covers, in ms. */
const RECORD_MS = 1_000;
/** The part of the questions that are asked again with a condition that no session meets. */
const TOO_MUCH_PART = 0.002;
const TOO_MUCH = { requirements: { minAal: 3 } };

/** A token that this service asks about all the time. */
export interface Held extends Issued {
  readonly sinceMs: number;
  /** True once memory has answered for it. */
  isWarm: boolean;
  endedMs: number | undefined;
  nextMs: number;
  isAsked: boolean;
  record: Validated | undefined;
}

/** The parts of a prober. */
interface ProberOptions {
  readonly client: SessionClient;
  readonly history: HistoryWriter;
  readonly random: () => number;
  readonly onSuccess: () => void;
}

/** Validates every token that the service holds, without a pause where memory answers. */
export class Prober {
  readonly #options: ProberOptions;
  readonly #held = new Map<string, Held>();

  constructor(options: ProberOptions) {
    this.#options = options;
  }

  add(issued: Issued): void {
    this.#held.set(issued.ticket.id, {
      ...issued,
      sinceMs: machineNowMs(),
      isWarm: false,
      endedMs: undefined,
      nextMs: 0,
      isAsked: false,
      record: undefined,
    });
  }

  /** The tokens that nobody has ended, as far as this service knows. */
  get living(): readonly Held[] {
    return [...this.#held.values()].filter(({ endedMs }) => endedMs === undefined);
  }

  /** Asks once for an answer that knows of a revocation, which no memory of before can give. */
  askSince({ ticket, revision, revokedMs }: Revoked): void {
    const held = this.#held.get(ticket);
    if (held === undefined) return;
    const { client, history } = this.#options;
    const atMs = machineNowMs();
    run(async () => {
      const answer = await client.validate(held.token, { minRevision: revision });
      history.write({ kind: "asked-since", ticket, revokedMs, atMs, answer: wordOf(answer) });
    });
  }

  /** Asks about every token whose turn it is. */
  askAll(): void {
    const nowMs = machineNowMs();
    for (const held of this.#held.values()) {
      if (held.endedMs !== undefined && nowMs - held.endedMs > REMEMBERED_MS) {
        this.#finish(held);
        this.#held.delete(held.ticket.id);
      } else if (!held.isAsked && nowMs >= held.nextMs) {
        run(async () => {
          await this.#ask(held);
        });
        if (this.#options.random() < TOO_MUCH_PART) this.#askTooMuch(held);
      }
    }
  }

  /** Writes what is still open. */
  finish(): void {
    for (const held of this.#held.values()) this.#finish(held);
  }

  #askTooMuch({ token, ticket: { id: ticket } }: Held): void {
    const { client, history } = this.#options;
    const atMs = machineNowMs();
    run(async () => {
      const answer = await client.validate(token, TOO_MUCH);
      history.write({ kind: "asked-too-much", ticket, atMs, answer: wordOf(answer) });
    });
  }

  async #ask(held: Held): Promise<void> {
    const { client, onSuccess } = this.#options;
    held.isAsked = true;
    const askedMs = machineNowMs();
    // Two callers share the answer if the authority has to be asked.
    const other = held.isWarm ? undefined : client.validate(held.token);
    const answer = await client.validate(held.token);
    if (other !== undefined) {
      this.#note(held, await other, { askedMs, answeredMs: machineNowMs() });
    }
    const answeredMs = machineNowMs();
    held.isAsked = false;
    this.#note(held, answer, { askedMs, answeredMs });
    if (answer.kind === "valid") onSuccess();
    if (answer.kind === "valid" && answer.source === "cache") {
      held.isWarm = true;
      return;
    }
    // An end that is taken back would be seen by the next answers.
    if (answer.kind === "invalid") held.endedMs ??= answeredMs;
    const againMs =
      held.endedMs === undefined
        ? ASKED_AGAIN_MS
        : Math.max(ENDED_AGAIN_MS, (answeredMs - held.endedMs) * ENDED_AGAIN_PART);
    held.nextMs = answeredMs + againMs;
  }

  #note(held: Held, answer: Validation, at: { askedMs: number; answeredMs: number }): void {
    const said = wordOf(answer);
    const source = answer.kind === "valid" ? answer.source : "authority";
    const provenMs = answer.kind === "valid" ? at.askedMs - answer.ageMs : 0;
    const { record } = held;
    if (
      record?.answer === said &&
      record.source === source &&
      at.askedMs - record.firstMs < RECORD_MS
    ) {
      held.record = {
        ...record,
        count: record.count + 1,
        lastMs: at.askedMs,
        provenMs: Math.max(record.provenMs, provenMs),
        answeredMs: at.answeredMs,
      };
      return;
    }
    this.#finish(held);
    held.record = {
      kind: "validated",
      ticket: held.ticket.id,
      answer: said,
      source,
      count: 1,
      firstMs: at.askedMs,
      lastMs: at.askedMs,
      provenMs,
      answeredMs: at.answeredMs,
    };
  }

  #finish(held: Held): void {
    if (held.record !== undefined) this.#options.history.write(held.record);
    held.record = undefined;
  }
}

function wordOf(answer: Validation): string {
  return answer.kind === "invalid" ? answer.outcome : answer.kind;
}

/** Runs a question beside the others. One that throws ends the process. */
function run(ask: () => Promise<void>): void {
  ask().catch((error: unknown) => {
    throw error;
  });
}
