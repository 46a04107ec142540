import type { Clock } from "../base/clock.js";
import {
  toSessionAuthorityError,
  type FailureReason,
  type SessionAuthorityError,
} from "../base/errors.js";
import { ageMs, instantOf, type Instant } from "../base/instant.js";
import { compareRevisions, partitionOf, type Revision } from "../base/revision.js";
import type { ValidationReply } from "../base/session.js";
import type { CacheEntry, SessionSnapshot } from "../cache/entry-table.js";
import type { ValidationCache } from "../cache/validation-cache.js";
import type { LookupResult, PendingValidation } from "../cache/verdict.js";
import type { ResolvedOptions } from "../options/client-options.js";
import { isServed } from "../options/tenant-choice.js";
import type { RevocationWatch } from "../sync/cache-synchronizer.js";
import { traceMiss } from "../telemetry/tracing/spans.js";
import type { ValidateCall, Transport } from "../transport/transport.js";
import { validationSender, type SendValidation } from "../transport/validation-sender.js";
import { checkConditions, type ConditionVerdict } from "./conditions.js";
import { RetryAfterGate } from "./retry-after-gate.js";
import {
  type Arrival,
  type Flight,
  type FlightOutcome,
  type Sending,
  SingleFlight,
  unlessAborted,
  unusableAnswers,
} from "./single-flight.js";
import type { TenantRefusals } from "./tenant-refusals.js";
import type { TouchReporter } from "./touch-reporter.js";
import type { ValidateOptions } from "./validate-options.js";
import { countOne, type ValidationCounters } from "./validation-counters.js";
import {
  askFollowed,
  isForAnother,
  keyOf,
  readCall,
  type ValidationInput,
  type Followed,
  type TenantScope,
} from "./validation-input.js";
import type { ValidationResult } from "./validation.js";
import { Rereader } from "./version-hint.js";

/** The maximum number of requests for one validation whose responses keep being discarded. */
const REQUESTS_MAX = 3;

/** The failures that allow a stale result. Authentication and permission failures are excluded. */
const STALE_AFTER: ReadonlySet<FailureReason> = new Set<FailureReason>([
  "unreachable",
  "timeout",
  "overloaded",
  "rate-limited",
  "store-unavailable",
  "store-outcome-unknown",
  "behind",
  "draining",
  "not-started",
  "too-many-calls",
]);

/** The verdict for another tenant's session, which is treated as if it did not exist. */
const FOREIGN = { kind: "refused", outcome: "not-found" } as const;

/** The failure of a validation that would exceed `inFlightMax`. */
const TOO_MANY_CALLS = { reason: "too-many-calls", retryAfterMs: undefined } as const;

/** The validator's dependencies. */
interface ValidatorParts {
  readonly options: ResolvedOptions;
  readonly transport: Transport;
  readonly cache: ValidationCache;
  readonly watch: RevocationWatch;
  readonly touches: TouchReporter;
  readonly refusals: TenantRefusals;
  readonly counters: ValidationCounters;
  /** Called with each of the authority's responses for a token. */
  readonly onAnswer: (request: PendingValidation, reply: ValidationReply) => void;
}

/**
 * Validates tokens: from the cache while a lease allows it, and otherwise through the authority.
 */
export class Validator {
  readonly #parts: ValidatorParts;
  readonly #clock: Clock;
  readonly #flights = new SingleFlight();
  readonly #held: RetryAfterGate;
  readonly #rereader: Rereader;
  readonly #send: SendValidation;

  constructor(parts: ValidatorParts) {
    this.#parts = parts;
    this.#clock = parts.options.clock;
    this.#held = new RetryAfterGate(this.#clock);
    this.#rereader = new Rereader({
      clock: this.#clock,
      flights: this.#flights,
      boundMs: () => parts.watch.boundMs,
      recall: (asked) => this.#fromMemory(asked, instantOf(this.#clock)),
      answer: (asked) => this.#answer(asked),
    });
    this.#send = validationSender(parts.transport, parts.options);
  }

  /** The number of requests in flight to the authority. */
  get inFlight(): number {
    return this.#flights.count;
  }

  /** Validates from the cache only; undefined on a cache miss. */
  recall(
    token: unknown,
    options: ValidateOptions | undefined,
    scope: TenantScope,
  ): ValidationResult | undefined {
    const asked = readCall(token, options, { scope, cache: this.#parts.cache });
    if (asked.kind !== "asked") return { validation: asked };
    return this.#fromMemory(asked, instantOf(this.#clock));
  }

  /** Validates a token. A cache hit returns synchronously. Throws only for an invalid option. */
  answer(
    token: unknown,
    options: ValidateOptions | undefined,
    scope: TenantScope,
  ): ValidationResult | Promise<ValidationResult> {
    const asked = readCall(token, options, { scope, cache: this.#parts.cache });
    if (asked.kind !== "asked") return { validation: asked };
    if (asked.staleMaxMs > 0) this.#parts.watch.noteStaleAllowed();
    return asked.versionHint > 0 ? this.#rereader.answer({ ...asked }) : this.#answer(asked);
  }

  /** Checks that a followed session is still live and still has the same token family. */
  async answerFollowed(
    followed: Followed,
    minRevision: Revision | undefined,
  ): Promise<ValidationResult> {
    return await this.#answer(askFollowed(followed, minRevision));
  }

  #answer(asked: ValidationInput): ValidationResult | Promise<ValidationResult> {
    // Copy the input on a miss. If the objects from `readCall` survived garbage collections while
    // the cache fills, V8 would allocate all later ones in the old generation, including those for
    // hits.
    return this.#fromMemory(asked, instantOf(this.#clock)) ?? this.#miss({ ...asked });
  }

  #miss(asked: ValidationInput): Promise<ValidationResult> {
    this.#parts.counters.misses += 1;
    const { tracer } = this.#parts.options;
    if (tracer !== undefined) return traceMiss(tracer, () => this.#fromAuthority(asked));
    return this.#fromAuthority(asked);
  }

  #fromMemory(asked: ValidationInput, now: Instant): ValidationResult | undefined {
    const { cache, counters } = this.#parts;
    const hit = cache.lookup(asked, now);
    if (hit.kind === "denied") return this.#deny(asked, hit);
    if (hit.kind === "miss" || asked.skipsCache) return undefined;
    const { snapshot } = hit.entry;
    const elapsedMs = ageMs(hit.entry.sentAt, now);
    // Near the idle deadline a background touch could arrive too late, so ask the authority
    // directly.
    if (asked.touch && this.#isNearIdle(snapshot, elapsedMs)) return undefined;
    counters.hits += 1;
    if (isForAnother(asked, snapshot.session.tenantId)) return this.#refuse(snapshot, FOREIGN);
    const verdict = checkConditions(snapshot, asked.conditions, elapsedMs);
    if (verdict.kind === "refused") return this.#refuse(snapshot, verdict);
    if (asked.touch) this.#parts.touches.record(snapshot.session, asked.digest, now);
    return {
      validation: {
        kind: "valid",
        session: snapshot.session,
        source: "cache",
        ageMs: hit.ageMs,
        holdsForMs: Math.min(hit.grantedMs - hit.ageMs, snapshot.validForMs - elapsedMs),
        superseded: snapshot.superseded,
        bindingWarnings: verdict.bindingWarnings,
      },
      grounds: hit.entry,
    };
  }

  /**
   * Rejects a session that has a tombstone. Another tenant gets `not-found` and learns nothing
   * about it.
   */
  #deny(
    asked: ValidationInput,
    { outcome, ended }: Extract<LookupResult, { kind: "denied" }>,
  ): ValidationResult {
    const { cache, counters, refusals } = this.#parts;
    const owner = cache.tombstoneTenant(asked.sessionId);
    counters.deniedFromMemory += 1;
    if (owner !== "" && isForAnother(asked, owner)) {
      refusals.of(owner)?.noteRoutine("not-found");
      return { validation: { kind: "invalid", outcome: "not-found" } };
    }
    refusals.of(owner === "" ? asked.tenantId : owner)?.noteRoutine(outcome);
    return { validation: { kind: "invalid", outcome, ended } };
  }

  async #fromAuthority(asked: ValidationInput): Promise<ValidationResult> {
    const key = keyOf(asked);
    for (let requests = 1; ; requests += 1) {
      const refusal = this.#held.find(key);
      if (refusal !== undefined) return this.#unanswered(asked, refusal);
      const flight = this.#board(asked, key);
      if (flight === undefined) return this.#unanswered(asked, TOO_MANY_CALLS);
      const { signal } = asked;
      const outcome = await (signal ? unlessAborted(flight.outcome, signal) : flight.outcome);
      if ("error" in outcome && !flight.sending.isWithdrawn) {
        return this.#unanswered(asked, outcome.error);
      }
      const answer =
        "error" in outcome
          ? (this.#fromMemory(asked, instantOf(this.#clock)) ?? "ask-again")
          : this.#judge(asked, flight, outcome);
      if (answer !== "ask-again") return answer;
      if (requests >= REQUESTS_MAX) return this.#unanswered(asked, unusableAnswers(requests));
    }
  }

  /** Checks a response on behalf of one caller, which either sent the request or joined it. */
  #judge(
    asked: ValidationInput,
    flight: Flight,
    { request, reply }: Arrival,
  ): ValidationResult | "ask-again" {
    const { cache, counters, touches } = this.#parts;
    const now = instantOf(this.#clock);
    const verdict = cache.checkResponse(request, reply, now);
    if (verdict.kind === "discard") {
      countOne(counters.discarded, verdict.cause);
      return "ask-again";
    }
    if (verdict.kind === "deny") {
      const { outcome, ended } = verdict;
      return {
        validation: { kind: "invalid", outcome, ...(ended === undefined ? {} : { ended }) },
      };
    }
    const { snapshot } = verdict;
    const { minRevision } = asked;
    if (minRevision !== undefined && compareRevisions(snapshot.asOf, minRevision) < 0) {
      return "ask-again";
    }
    const met = checkConditions(snapshot, asked.conditions, verdict.ageMs);
    if (met.kind === "refused") return this.#refuse(snapshot, met);
    if (asked.touch && !flight.touch) {
      touches.record(snapshot.session, asked.digest, now);
      if (this.#isNearIdle(snapshot, verdict.ageMs)) touches.flushSoon();
    }
    const keptMs = reply.cacheable ? Math.min(verdict.grantedMs, snapshot.validForMs) : 0;
    return {
      validation: {
        kind: "valid",
        session: snapshot.session,
        source: "authority",
        ageMs: verdict.ageMs,
        holdsForMs: Math.max(0, keptMs - verdict.ageMs),
        superseded: snapshot.superseded,
        bindingWarnings: met.bindingWarnings,
      },
      grounds: { snapshot, sentAt: request.sentAt },
    };
  }

  /** Joins the token's request in flight, or starts one; undefined if `inFlightMax` is reached. */
  #board(asked: ValidationInput, key: string): Flight | undefined {
    const { cache, options } = this.#parts;
    const known = this.#flights.find(key, (request) => cache.isJoinable(request));
    if (known !== undefined && asked.minRevision === undefined) return known;
    if (this.#flights.count >= options.inFlightMax) return undefined;
    const sending: Sending = { key, request: undefined, isWithdrawn: false };
    // A call with conditions counts as activity only after the conditions have passed.
    const touch = asked.touch && asked.conditions === undefined;
    const flight = { sending, touch, outcome: this.#fly(asked, sending, touch) };
    this.#flights.add(flight);
    return flight;
  }

  #fly(asked: ValidationInput, sending: Sending, touch: boolean): Promise<FlightOutcome> {
    const { cache, options, watch } = this.#parts;
    const { tenantId = "", token, minRevision } = asked;
    const anyTenant = tenantId === "" ? options.tenantIds : undefined;
    this.#flights.started();
    return this.#send({
      call: { tenantId, anyTenant, token, followed: nameOf(asked), touch, minRevision },
      partition: partitionOf(asked.sessionId),
      deadlineMs: Math.min(options.deadlineMs, watch.boundMs / 2),
      isNeeded: () => {
        sending.isWithdrawn = this.#isHit(asked);
        return !sending.isWithdrawn;
      },
      onSend: () => {
        sending.request = cache.beginValidation(asked.sessionId, instantOf(this.#clock));
      },
      // The caller has given up, but the response can still serve the next one from the cache.
      onLate: (late) => this.#arrive(asked, sending, late),
    }).then(
      (answer) => {
        this.#flights.ended(sending);
        try {
          return this.#arrive(asked, sending, answer);
        } catch (thrown) {
          // A custom transport can return anything.
          return { error: toSessionAuthorityError(thrown) };
        }
      },
      (thrown: unknown) => {
        const error = toSessionAuthorityError(thrown);
        this.#flights.ended(sending);
        this.#held.note(sending.key, error);
        return { error };
      },
    );
  }

  /** After an outage, a renewed lease turns most of the queued validations into cache hits. */
  #isHit(asked: ValidationInput): boolean {
    const now = instantOf(this.#clock);
    const hit = this.#parts.cache.lookup(asked, now);
    if (hit.kind !== "hit" || asked.skipsCache) return false;
    return !asked.touch || !this.#isNearIdle(hit.entry.snapshot, ageMs(hit.entry.sentAt, now));
  }

  /** Pairs a response with the request as it was sent, and caches it if that is safe. */
  #arrive(asked: ValidationInput, { request }: Sending, answer: ValidationReply): Arrival {
    const { cache, counters, options } = this.#parts;
    const { tenantId = "", digest, followed } = asked;
    const anyTenant = tenantId === "" ? options.tenantIds : undefined;
    if (request === undefined)
      throw new Error("Internal error: a validation response arrived before its request was sent");
    if (followed !== undefined) return { request, reply: withSession(answer, followed) };
    const reply = this.#ifCovered(ofTenant(answer, anyTenant ?? [tenantId]));
    const refusal = cache.fill(request, { digest, reply }, instantOf(this.#clock));
    if (refusal !== undefined) countOne(counters.fillsRefused, refusal);
    this.#parts.onAnswer(request, reply);
    return { request, reply };
  }

  /**
   * Marks a response as not cacheable if this client may not receive its tenant's events (P-62).
   */
  #ifCovered(reply: ValidationReply): ValidationReply {
    const isCovered = this.#parts.watch.coverage.includes(reply.session?.tenantId ?? "");
    return isCovered ? reply : { ...reply, cacheable: false };
  }

  /**
   * Returns the result after a failed call: `lookupStale` if the caller allows it, and `unavailable`
   * otherwise.
   */
  #unanswered(
    asked: ValidationInput,
    error: Pick<SessionAuthorityError, "reason" | "retryAfterMs">,
  ): ValidationResult {
    const { cache, counters } = this.#parts;
    const now = instantOf(this.#clock);
    const mayBeStale = STALE_AFTER.has(error.reason) && asked.staleMaxMs > 0;
    const stale = mayBeStale ? cache.lookupStale(asked, now) : undefined;
    if (stale !== undefined) {
      return this.#fromStale(asked, stale.entry, { ageMs: stale.ageMs, now });
    }
    counters.unavailable += 1;
    const { reason, retryAfterMs } = error;
    return {
      validation: {
        kind: "unavailable",
        reason,
        ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
      },
    };
  }

  #fromStale(
    asked: ValidationInput,
    entry: CacheEntry,
    age: { ageMs: number; now: Instant },
  ): ValidationResult {
    const { counters, touches, watch } = this.#parts;
    const { snapshot } = entry;
    if (isForAnother(asked, snapshot.session.tenantId)) return this.#refuse(snapshot, FOREIGN);
    const verdict = checkConditions(snapshot, asked.conditions, ageMs(entry.sentAt, age.now));
    if (verdict.kind === "refused") return this.#refuse(snapshot, verdict);
    counters.staleAccepts += 1;
    watch.noteStaleAccept();
    if (asked.touch) touches.record(snapshot.session, asked.digest, age.now);
    return { validation: { kind: "stale", session: snapshot.session, ageMs: age.ageMs } };
  }

  #refuse(
    { session: { sessionId, tenantId } }: SessionSnapshot,
    { outcome, mismatches = [] }: Extract<ConditionVerdict, { kind: "refused" }>,
  ): ValidationResult {
    const refusals = this.#parts.refusals.of(tenantId);
    if (outcome === "binding-mismatch") refusals?.noteMismatch(sessionId, mismatches);
    else refusals?.noteRoutine(outcome);
    return { validation: { kind: "invalid", outcome } };
  }

  #isNearIdle(snapshot: SessionSnapshot, elapsedMs: number): boolean {
    if (snapshot.session.idleExpiresAtMs === undefined) return false;
    return snapshot.validForMs - elapsedMs <= 2 * this.#parts.options.touchFlushMs;
  }
}

/**
 * Removes the session from a response about another tenant, so that the response is discarded
 * (P-103).
 */
function ofTenant(reply: ValidationReply, tenantIds: readonly string[]): ValidationReply {
  const isForeign = reply.session !== undefined && !isServed(tenantIds, reply.session.tenantId);
  return isForeign ? { ...reply, session: undefined } : reply;
}

/**
 * Adds the already known session to a response for a followed session, which carries no session
 * data.
 */
function withSession(reply: ValidationReply, { session }: Followed): ValidationReply {
  return { ...reply, session };
}

function nameOf({ followed, sessionId }: ValidationInput): ValidateCall["followed"] {
  return followed && { sessionId, tokenFamily: followed.tokenFamily };
}
