import { machineNowMs } from "#server/base/clock.ts";
import type { SessionClient, ValidateOptions, Validation } from "@coatcheck/client";

import type { History, ValidationRun } from "../history.ts";
import type { IssuedToken, RevokedToken } from "./messages.ts";

/** The pause before the next validation after a cache miss. */
const MISS_PAUSE_MS = 50;
/** The pause for an invalid token: this minimum, or this fraction of the time since it ended. */
const ENDED_PAUSE_MS = 200;
const ENDED_PAUSE_FRACTION = 0.3;
/** How long an invalid token is still validated. After that, it would count as token reuse. */
const RETENTION_MS = 20_000;
/** The pause and the retention for a token whose key is unknown. The retention exceeds P-150's bound. */
const KEYLESS_PAUSE_MS = 500;
const KEYLESS_RETENTION_MS = 90_000;
/** The longest time that one record covers, in ms. */
const RECORD_MS = 1_000;
/** The fraction of validations that are repeated with a requirement that no session meets. */
const UNMET_FRACTION = 0.002;
const UNMET_REQUIREMENT = { requirements: { minAal: 3 } };

/** A token that this service validates continuously. */
export interface ProbedToken extends IssuedToken {
  readonly sinceMs: number;
  /** True after the first cache hit. */
  isWarm: boolean;
  endedMs: number | undefined;
  /** The first `key-unavailable` result since an authority instance last accepted the token. */
  keylessMs: number | undefined;
  nextMs: number;
  isInFlight: boolean;
  record: ValidationRun | undefined;
}

interface ProberContext {
  readonly client: SessionClient;
  readonly history: History;
  readonly random: () => number;
  readonly onSuccess: () => void;
  /** Multiplies every pause after a result that is not a cache hit. @default 1 */
  readonly pauseFactor?: number;
}

/** Validates every token that the service holds, without a pause after a cache hit. */
export class Prober {
  readonly #context: ProberContext;
  readonly #tokens = new Map<string, ProbedToken>();
  #countedMs = 0;

  constructor(context: ProberContext) {
    this.#context = context;
  }

  add(issued: IssuedToken): void {
    this.#tokens.set(issued.ticket.id, {
      ...issued,
      sinceMs: machineNowMs(),
      isWarm: false,
      endedMs: undefined,
      keylessMs: undefined,
      nextMs: 0,
      isInFlight: false,
      record: undefined,
    });
  }

  /** The tokens that this service has not yet seen rejected, and whose key is known. */
  get liveTokens(): readonly ProbedToken[] {
    return [...this.#tokens.values()].filter(
      ({ endedMs, keylessMs }) => endedMs === undefined && keylessMs === undefined,
    );
  }

  /** Validates a session's tokens with its revocation's revision, which no older entry satisfies. */
  probeMinRevision({ sessionId, revision, revokedMs }: RevokedToken): void {
    const { history } = this.#context;
    for (const [ticket, probed] of this.#tokens) {
      if (probed.ticket.sessionId !== sessionId) continue;
      const atMs = machineNowMs();
      runInBackground(async () => {
        const answer = await this.#validate(probed, { minRevision: revision });
        history.write({ kind: "asked-since", ticket, revokedMs, atMs, answer: outcomeOf(answer) });
      });
    }
  }

  probeDueTokens(): void {
    const nowMs = machineNowMs();
    if (nowMs - this.#countedMs > RECORD_MS) this.#countSignedSessions();
    for (const probed of this.#tokens.values()) {
      const { endedMs = nowMs, keylessMs = nowMs } = probed;
      if (nowMs - endedMs > RETENTION_MS || nowMs - keylessMs > KEYLESS_RETENTION_MS) {
        this.#flush(probed);
        this.#tokens.delete(probed.ticket.id);
      } else if (!probed.isInFlight && nowMs >= probed.nextMs) {
        runInBackground(async () => {
          await this.#probe(probed);
        });
        if (this.#context.random() < UNMET_FRACTION) this.#probeRequirement(probed);
      }
    }
  }

  finish(): void {
    for (const probed of this.#tokens.values()) this.#flush(probed);
    this.#countSignedSessions();
  }

  #countSignedSessions(): void {
    const { client, history } = this.#context;
    const { signedSessionsUsed: used, signedSessionsIgnored: ignored } = client.status().counters;
    this.#countedMs = machineNowMs();
    history.write({ kind: "signed-counts", atMs: this.#countedMs, used, ignored });
  }

  /** Validates a token with its signed session, and records if that fills the cache at first. */
  #validate(probed: ProbedToken, more?: ValidateOptions): Promise<Validation> {
    const { client, history } = this.#context;
    const { token, signedSession, ticket, isWarm } = probed;
    const options = { acceptDelegation: true, allowAnonymous: true, signedSession, ...more };
    // `status()` costs too much for every cache hit.
    if (signedSession === undefined || isWarm) return client.validate(token, options);
    const usedBefore = client.status().counters.signedSessionsUsed;
    // The SDK opens a signed session synchronously, so no other call can change the counter.
    const result = client.validate(token, options);
    if (client.status().counters.signedSessionsUsed > usedBefore)
      history.write({ kind: "signed-used", ticket: ticket.id, atMs: machineNowMs() });
    return result;
  }

  #probeRequirement(probed: ProbedToken): void {
    const { history } = this.#context;
    const ticket = probed.ticket.id;
    const atMs = machineNowMs();
    runInBackground(async () => {
      const answer = await this.#validate(probed, UNMET_REQUIREMENT);
      history.write({ kind: "asked-too-much", ticket, atMs, answer: outcomeOf(answer) });
    });
  }

  async #probe(probed: ProbedToken): Promise<void> {
    const { onSuccess, pauseFactor = 1 } = this.#context;
    probed.isInFlight = true;
    const startedMs = machineNowMs();
    // On a cache miss, two callers share one request.
    const other = probed.isWarm ? undefined : this.#validate(probed);
    const answer = await this.#validate(probed);
    if (other !== undefined) {
      this.#record(probed, await other, { startedMs, answeredMs: machineNowMs() });
    }
    const answeredMs = machineNowMs();
    probed.isInFlight = false;
    this.#record(probed, answer, { startedMs, answeredMs });
    if (answer.kind === "valid") onSuccess();
    if (answer.kind === "valid" && answer.source === "cache") {
      probed.isWarm = true;
      return;
    }
    if (answer.kind === "valid") probed.keylessMs = undefined;
    if (answer.kind === "unavailable" && answer.reason === "key-unavailable") {
      probed.keylessMs ??= answeredMs;
      probed.nextMs = answeredMs + KEYLESS_PAUSE_MS * pauseFactor;
      return;
    }
    // Keep validating, to detect a token that becomes valid again.
    if (answer.kind === "invalid") probed.endedMs ??= answeredMs;
    const pauseMs =
      probed.endedMs === undefined
        ? MISS_PAUSE_MS
        : Math.max(ENDED_PAUSE_MS, (answeredMs - probed.endedMs) * ENDED_PAUSE_FRACTION);
    probed.nextMs = answeredMs + pauseMs * pauseFactor;
  }

  #record(
    probed: ProbedToken,
    answer: Validation,
    at: { startedMs: number; answeredMs: number },
  ): void {
    const outcome = outcomeOf(answer);
    const source = answer.kind === "valid" ? answer.source : "authority";
    const provenMs = answer.kind === "valid" ? at.startedMs - answer.ageMs : 0;
    const { record } = probed;
    if (
      record?.answer === outcome &&
      record.source === source &&
      at.startedMs - record.firstMs < RECORD_MS
    ) {
      probed.record = {
        ...record,
        count: record.count + 1,
        lastMs: at.startedMs,
        provenMs: Math.max(record.provenMs, provenMs),
        answeredMs: at.answeredMs,
      };
      return;
    }
    this.#flush(probed);
    probed.record = {
      kind: "validated",
      ticket: probed.ticket.id,
      answer: outcome,
      source,
      count: 1,
      firstMs: at.startedMs,
      lastMs: at.startedMs,
      provenMs,
      answeredMs: at.answeredMs,
    };
  }

  #flush(probed: ProbedToken): void {
    if (probed.record !== undefined) this.#context.history.write(probed.record);
    probed.record = undefined;
  }
}

function outcomeOf(answer: Validation): string {
  return answer.kind === "invalid" ? answer.outcome : answer.kind;
}

/** An error crashes the process. */
function runInBackground(probe: () => Promise<void>): void {
  probe().catch((error: unknown) => {
    throw error;
  });
}
