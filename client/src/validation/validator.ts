import type { Clock } from "../base/clock.ts";
import {
  toSessionAuthorityError,
  type FailureReason,
  type SessionAuthorityError,
} from "../base/errors.ts";
import { ageMs, instantOf, type Instant } from "../base/instant.ts";
import { Reporter } from "../base/reporter.ts";
import { compareRevisions, partitionOf, type Revision } from "../base/revision.ts";
import type { ValidationReply } from "../base/session.ts";
import { binaryTokenDigest, sessionIdOfDelegation, toHexDigest, Token } from "../base/token.ts";
import type { CacheEntry, SessionSnapshot } from "../cache/entry-table.ts";
import { SIGNED_SEQUENCE } from "../cache/mutation-order.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import type { LookupResult, PendingValidation } from "../cache/verdict.ts";
import type { ResolvedOptions } from "../options/client-options.ts";
import { isServed } from "../options/tenant-choice.ts";
import type { CacheSynchronizer } from "../sync/cache-synchronizer.ts";
import { traceMiss } from "../tracing/spans.ts";
import type {
  OutgoingValidation,
  UpdateCall,
  ValidateCall,
  ValidateReply,
  Transport,
} from "../transport/transport.ts";
import { checkConditions, type ConditionVerdict } from "./conditions.ts";
import type { HeaderPrefetch, Prefetch } from "./header-prefetch.ts";
import { RetryAfterGate } from "./retry-after-gate.ts";
import { SignedSessionReader } from "./signed-session-reader.ts";
import {
  type RequestAndReply,
  type InFlightValidation,
  type FlightOutcome,
  type SendState,
  SingleFlight,
  waitUnlessAborted,
  unusableResponsesError,
} from "./single-flight.ts";
import type { TenantRefusals } from "./tenant-refusals.ts";
import { passProofOn, TOKEN_PROOFS } from "./token-proofs.ts";
import type { TouchReporter } from "./touch-reporter.ts";
import { warnOfDelegation } from "./unexpected-delegation.ts";
import type { AdapterValidateOptions } from "./validate-options.ts";
import { countOne, type ValidationCounters } from "./validation-counters.ts";
import {
  followedInput,
  isOtherTenant,
  keyOf,
  parseValidationInput,
  statesConditions,
  type ValidationInput,
  type FollowTarget,
  type TenantScope,
} from "./validation-input.ts";
import type { SourceEntry, Validation, ValidationResult } from "./validation.ts";
import { VersionHintValidator } from "./version-hint.ts";

/** The maximum number of requests for one validation whose responses keep being discarded. */
const REQUESTS_PER_VALIDATION_MAX = 3;

/** The failures that allow a stale result. Authentication and permission failures are excluded. */
export const STALE_ALLOWED_REASONS: ReadonlySet<FailureReason> = new Set<FailureReason>([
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
const OTHER_TENANT_VERDICT = { kind: "refused", outcome: "not-found" } as const;

/** The failure of a validation that would exceed `inFlightMax`. */
const TOO_MANY_CALLS = { reason: "too-many-calls", retryAfterMs: undefined } as const;

/** A validation of a cached token that travels with an update of its session (P-125). */
interface CarriedValidation {
  /** The update's fields that ask for the validation. */
  readonly fields: Pick<UpdateCall, "tokenDigest" | "token" | "headerAudiences">;
  readonly sendSequence: number;
  /** Caches the result under the rules for any other response. */
  readonly onResponse: (reply: ValidateReply) => void;
}

/** A request as it was sent. */
interface SentRequest extends Pick<SendState, "request"> {
  /** Undefined if the request cannot get header tokens. */
  readonly prefetch: Prefetch | undefined;
}

interface ValidatorContext {
  readonly options: ResolvedOptions;
  readonly transport: Transport;
  readonly cache: ValidationCache;
  readonly synchronizer: CacheSynchronizer;
  readonly touchReporter: TouchReporter;
  readonly refusalReporters: TenantRefusals;
  readonly counters: ValidationCounters;
  readonly prefetch: HeaderPrefetch;
  /** Called with each of the authority's responses for a token. */
  readonly onResponse: (request: PendingValidation, reply: ValidationReply) => void;
  /** Called with each entry that a signed session has filled. */
  readonly onSignedEntry: (entry: SourceEntry, reply: ValidationReply) => void;
}

/**
 * Validates tokens: from the cache while a lease allows it, and otherwise through the authority.
 */
export class Validator {
  readonly #context: ValidatorContext;
  readonly #clock: Clock;
  readonly #flights = new SingleFlight();
  readonly #retryAfterGate: RetryAfterGate;
  readonly #versionHintValidator: VersionHintValidator;
  readonly #signedSessions: SignedSessionReader;
  readonly #reporter: Reporter;

  constructor(context: ValidatorContext) {
    this.#context = context;
    this.#clock = context.options.clock;
    this.#reporter = new Reporter(context.options.logger);
    this.#retryAfterGate = new RetryAfterGate(this.#clock);
    this.#versionHintValidator = new VersionHintValidator({
      clock: this.#clock,
      flights: this.#flights,
      boundMs: () => context.synchronizer.boundMs,
      fromCache: (input) => this.#fromCache(input, instantOf(this.#clock)),
      validate: (input) => this.#validate(input),
    });
    this.#signedSessions = new SignedSessionReader({
      clock: this.#clock,
      cache: context.cache,
      coverage: context.synchronizer.coverage,
      tenantIds: context.options.tenantIds,
      counters: context.counters,
      onEntry: context.onSignedEntry,
    });
  }

  /** The number of requests in flight to the authority. */
  get inFlightCount(): number {
    return this.#flights.count;
  }

  /** Validates from the cache only; undefined on a cache miss. */
  validateCached(
    token: unknown,
    options: AdapterValidateOptions | undefined,
    scope: TenantScope,
  ): ValidationResult | undefined {
    const input = this.#parse(token, options, scope);
    if (input.kind !== "input") return { validation: input };
    const cached = this.#fromCache(input, instantOf(this.#clock));
    return cached ?? (input.ridesOutage ? this.#fromStaleEntry(input) : undefined);
  }

  /** Validates a token. A cache hit returns synchronously. Throws only for an invalid option. */
  validate(
    token: unknown,
    options: AdapterValidateOptions | undefined,
    scope: TenantScope,
  ): ValidationResult | Promise<ValidationResult> {
    const input = this.#parse(token, options, scope);
    if (input.kind !== "input") return { validation: input };
    if (input.staleMaxMs > 0) this.#context.synchronizer.recordStaleAllowed();
    if (input.ridesOutage) this.#context.cache.prepareForOutages();
    if (input.versionHint === 0 && input.signedSession === undefined) return this.#validate(input);
    // Every call between services has a hint, which the cache usually meets.
    const hit =
      this.#fromCacheWithHint(input) ??
      (this.#signedSessions.fill(input) ? this.#fromCacheWithHint(input) : undefined);
    return hit ?? this.#versionHintValidator.validate({ ...input });
  }

  #parse(
    token: unknown,
    options: AdapterValidateOptions | undefined,
    scope: TenantScope,
  ): ValidationInput | Validation {
    const input = parseValidationInput(token, options, { scope, cache: this.#context.cache });
    // The SDK's own calls, such as those of `delegate`, have no option that a user could forget.
    const mayLackOption =
      input.kind !== "input" && scope.isChecked !== true && options?.acceptDelegation === undefined;
    if (mayLackOption && sessionIdOfDelegation(Token.charactersOf(token) ?? "") !== undefined)
      warnOfDelegation(this.#reporter);
    return input;
  }

  /** Checks that a followed session is still live and still has the same token family. */
  async validateFollowed(
    followTarget: FollowTarget,
    minRevision: Revision | undefined,
  ): Promise<ValidationResult> {
    return await this.#validate(followedInput(followTarget, minRevision));
  }

  /**
   * Starts the validation for an update that is sent now; undefined if nothing is cached. With the
   * session's token, the update also renews the signed sessions that it makes out of date.
   */
  beginCarried(tenantId: string, sessionId: string, token = ""): CarriedValidation | undefined {
    const { cache } = this.#context;
    const entry = cache.findById(sessionId);
    if (entry?.digest === undefined) return undefined;
    const { digest, snapshot } = entry;
    const request = cache.beginValidation(sessionId, instantOf(this.#clock));
    const mayRenew =
      cache.listedKeys.areSignedSessionsExpected && binaryTokenDigest(token) === digest;
    const prefetch = mayRenew ? this.#context.prefetch.begin("update") : undefined;
    const headerAudiences = prefetch?.audiences;
    return {
      fields: {
        tokenDigest: toHexDigest(digest),
        ...(headerAudiences && { token, headerAudiences }),
      },
      sendSequence: request.sendSequence,
      onResponse: (reply) =>
        this.#onResponse(
          { tenantId, digest, followed: undefined, isDelegated: false },
          { request, prefetch },
          { ...reply, tokenProof: TOKEN_PROOFS.get(snapshot.session) },
        ),
    };
  }

  #validate(input: ValidationInput): ValidationResult | Promise<ValidationResult> {
    // Copy the input on a miss. If the objects from `parseValidationInput` survived garbage
    // collections while the cache fills, V8 would allocate all later ones in the old generation,
    // including those for hits.
    return this.#fromCache(input, instantOf(this.#clock)) ?? this.#onCacheMiss({ ...input });
  }

  #fromCacheWithHint(input: ValidationInput): ValidationResult | undefined {
    const version = this.#context.cache.findById(input.sessionId)?.snapshot.session.version;
    // Without an entry, a tombstone may still decide.
    if (version !== undefined && version < input.versionHint) return undefined;
    return this.#fromCache(input, instantOf(this.#clock));
  }

  #onCacheMiss(input: ValidationInput): Promise<ValidationResult> {
    const { cache, counters } = this.#context;
    counters.misses += 1;
    if (input.conditions?.maxAuthAgeMs !== undefined && !input.skipsCache) {
      const now = instantOf(this.#clock);
      const entry = cache.coveredEntry(input, now);
      if (entry !== undefined && failsOnEstimate(entry, input, now))
        countOne(counters.signedSessionsIgnored, "authentication-age");
    }
    const { tracer } = this.#context.options;
    if (tracer !== undefined) return traceMiss(tracer, () => this.#fromAuthority(input));
    return this.#fromAuthority(input);
  }

  #fromCache(input: ValidationInput, now: Instant): ValidationResult | undefined {
    const { cache, counters } = this.#context;
    const lookup = cache.lookup(input, now);
    if (lookup.kind === "denied") return this.#denyEndedSession(input, lookup);
    if (lookup.kind === "miss" || input.skipsCache) return undefined;
    const { snapshot } = lookup.entry;
    const elapsedMs = ageMs(lookup.entry.sentAt, now);
    // Near the idle deadline a background touch could arrive too late, so ask the authority
    // directly.
    if (input.touch && this.#isNearIdleExpiry(snapshot, elapsedMs, input)) return undefined;
    if (failsOnEstimate(lookup.entry, input, now)) return undefined;
    counters.hits += 1;
    if (isOtherTenant(input, snapshot.session.tenantId))
      return this.#refuseLiveSession(snapshot, OTHER_TENANT_VERDICT);
    const verdict = checkConditions(snapshot, input, elapsedMs);
    if (verdict.kind === "refused") return this.#refuseLiveSession(snapshot, verdict);
    if (input.touch && !this.#skipsTouch(elapsedMs, lookup.entry.touchDueAtAgeMs))
      this.#context.touchReporter.record(snapshot.session, input.digest, now);
    return {
      validation: {
        kind: "valid",
        session: snapshot.session,
        source: "cache",
        ageMs: lookup.ageMs,
        holdsForMs: Math.min(
          lookup.leaseDurationMs - lookup.ageMs,
          snapshot.validForMs - elapsedMs,
          lookup.matchesForMs,
        ),
        superseded: snapshot.superseded && !input.isDelegated,
        bindingWarnings: verdict.bindingWarnings,
      },
      sourceEntry: lookup.entry,
      matchesForMs: lookup.matchesForMs,
    };
  }

  /**
   * Rejects a session that has a tombstone. Another tenant gets `not-found` and learns nothing
   * about it.
   */
  #denyEndedSession(
    input: ValidationInput,
    { outcome, ended }: Extract<LookupResult, { kind: "denied" }>,
  ): ValidationResult {
    const { cache, counters, refusalReporters } = this.#context;
    const ownerTenantId = cache.tombstoneTenant(input.sessionId);
    counters.deniedFromMemory += 1;
    if (ownerTenantId !== "" && isOtherTenant(input, ownerTenantId)) {
      refusalReporters.of(ownerTenantId)?.recordRoutine("not-found");
      return { validation: { kind: "invalid", outcome: "not-found" } };
    }
    refusalReporters
      .of(ownerTenantId === "" ? input.tenantId : ownerTenantId)
      ?.recordRoutine(outcome);
    return { validation: { kind: "invalid", outcome, ended } };
  }

  async #fromAuthority(input: ValidationInput): Promise<ValidationResult> {
    const flightKey = keyOf(input);
    for (let requestCount = 1; ; requestCount += 1) {
      const retryAfterError = this.#retryAfterGate.find(flightKey);
      if (retryAfterError !== undefined) return this.#onFailure(input, retryAfterError);
      const flight = this.#joinOrStartFlight(input, flightKey);
      if (flight === undefined) return this.#onFailure(input, TOO_MANY_CALLS);
      const { signal } = input;
      const outcome = await (signal ? waitUnlessAborted(flight.outcome, signal) : flight.outcome);
      if ("error" in outcome && !flight.sendState.wasCancelledByCacheHit) {
        return this.#onFailure(input, outcome.error);
      }
      const result =
        "error" in outcome
          ? (this.#fromCache(input, instantOf(this.#clock)) ?? "retry")
          : this.#checkResponse(input, flight, outcome);
      if (result !== "retry") return result;
      if (requestCount >= REQUESTS_PER_VALIDATION_MAX)
        return this.#onFailure(input, unusableResponsesError(requestCount));
    }
  }

  /** Checks a response on behalf of one caller, which either sent the request or joined it. */
  #checkResponse(
    input: ValidationInput,
    flight: InFlightValidation,
    { request, reply }: RequestAndReply,
  ): ValidationResult | "retry" {
    const { cache, counters, touchReporter } = this.#context;
    if (ignoresDelegation(input, reply))
      return this.#onFailure(input, { reason: "not-implemented", retryAfterMs: undefined });
    const now = instantOf(this.#clock);
    const verdict = cache.checkResponse(request, reply, now);
    if (verdict.kind === "discard") {
      countOne(counters.discarded, verdict.cause);
      return "retry";
    }
    if (verdict.kind === "deny") {
      const { outcome, ended } = verdict;
      return {
        validation: { kind: "invalid", outcome, ...(ended === undefined ? {} : { ended }) },
      };
    }
    const { snapshot } = verdict;
    const { minRevision } = input;
    if (minRevision !== undefined && compareRevisions(snapshot.asOf, minRevision) < 0) {
      return "retry";
    }
    const conditionVerdict = checkConditions(snapshot, input, verdict.ageMs);
    if (conditionVerdict.kind === "refused")
      return this.#refuseLiveSession(snapshot, conditionVerdict);
    const isUnreported = input.touch && !flight.countsAsTouch;
    if (isUnreported && !this.#skipsTouch(verdict.ageMs, reply.touchDueInMs)) {
      touchReporter.record(snapshot.session, input.digest, now);
      if (this.#isNearIdleExpiry(snapshot, verdict.ageMs)) touchReporter.flushSoon();
    }
    const { sentAt } = request;
    const { delegationValidForMs: validForMs } = reply;
    const matchesForMs =
      validForMs === undefined
        ? Infinity
        : cache.listedKeys.trustedForMs({ sentAt, validForMs }, now);
    const cacheableMs = reply.cacheable
      ? Math.min(verdict.leaseDurationMs, snapshot.validForMs)
      : 0;
    return {
      validation: {
        kind: "valid",
        session: snapshot.session,
        source: "authority",
        ageMs: verdict.ageMs,
        holdsForMs: Math.max(0, Math.min(cacheableMs - verdict.ageMs, matchesForMs)),
        superseded: snapshot.superseded,
        bindingWarnings: conditionVerdict.bindingWarnings,
      },
      sourceEntry: { snapshot, sentAt },
      matchesForMs,
    };
  }

  /** Joins the token's request in flight, or starts one; undefined if `inFlightMax` is reached. */
  #joinOrStartFlight(input: ValidationInput, flightKey: string): InFlightValidation | undefined {
    const { cache, options } = this.#context;
    const existingFlight = this.#flights.find(flightKey, (request) =>
      cache.canShareResponse(request),
    );
    if (existingFlight !== undefined && input.minRevision === undefined) return existingFlight;
    if (this.#flights.count >= options.inFlightMax) return undefined;
    const sendState: SendState = {
      key: flightKey,
      request: undefined,
      wasCancelledByCacheHit: false,
    };
    // A call with conditions counts as activity only after the conditions have passed. So does one
    // whose default conditions the session is known to fail.
    const known = cache.findById(input.sessionId)?.snapshot;
    const mayFail =
      statesConditions(input) || (known && checkConditions(known, input, 0).kind === "refused");
    const countsAsTouch = input.touch && mayFail !== true;
    const flight = {
      sendState,
      countsAsTouch,
      outcome: this.#send(input, sendState, countsAsTouch),
    };
    this.#flights.add(flight);
    return flight;
  }

  #send(
    input: ValidationInput,
    sendState: SendState,
    countsAsTouch: boolean,
  ): Promise<FlightOutcome> {
    const { cache, options, synchronizer } = this.#context;
    const { tenantId = "", token, tokenProof, minRevision } = input;
    const allowedTenantIds = tenantId === "" ? options.tenantIds : undefined;
    const delegated =
      tokenProof === undefined ? { token: "", delegationToken: token } : { token, tokenProof };
    const isOwnToken = !input.isDelegated && input.followed === undefined;
    const prefetch = isOwnToken ? this.#context.prefetch.begin("miss") : undefined;
    const onResponse = (reply: ValidateReply): RequestAndReply =>
      this.#onResponse(input, { request: sendState.request, prefetch }, reply);
    this.#flights.recordStart();
    return this.#sendValidation({
      call: {
        tenantId,
        anyTenant: allowedTenantIds,
        ...(input.isDelegated ? delegated : { token }),
        followed: followedSessionOf(input),
        touch: countsAsTouch,
        minRevision,
        headerAudiences: prefetch?.audiences,
      },
      partition: partitionOf(input.sessionId),
      deadlineMs: Math.min(options.deadlineMs, synchronizer.boundMs / 2),
      isNeeded: () => {
        sendState.wasCancelledByCacheHit = this.#isCacheHit(input);
        return !sendState.wasCancelledByCacheHit;
      },
      onSend: () => {
        sendState.request = cache.beginValidation(input.sessionId, instantOf(this.#clock));
      },
      // The caller has given up, but the response can still serve the next one from the cache.
      onLate: onResponse,
    }).then(
      (response) => {
        this.#flights.recordEnd(sendState);
        try {
          return onResponse(response);
        } catch (thrown) {
          // A response that cannot be processed must give `unavailable`, not a rejection.
          return { error: toSessionAuthorityError(thrown) };
        }
      },
      (thrown: unknown) => {
        const error = toSessionAuthorityError(thrown);
        this.#flights.recordEnd(sendState);
        this.#retryAfterGate.record(sendState.key, error);
        return { error };
      },
    );
  }

  /** Sends a cache miss on a stream, or as a unary call if `batching` is off. */
  #sendValidation(outgoing: OutgoingValidation): Promise<ValidationReply> {
    const { transport } = this.#context;
    if (transport.streamValidation !== undefined) return transport.streamValidation(outgoing);
    outgoing.onSend();
    return transport.validate(outgoing.call, { deadlineMs: outgoing.deadlineMs });
  }

  /** After an outage, a renewed lease turns most of the queued validations into cache hits. */
  #isCacheHit(input: ValidationInput): boolean {
    const now = instantOf(this.#clock);
    const lookup = this.#context.cache.lookup(input, now);
    if (lookup.kind !== "hit" || input.skipsCache) return false;
    if (failsOnEstimate(lookup.entry, input, now)) return false;
    return (
      !input.touch ||
      !this.#isNearIdleExpiry(lookup.entry.snapshot, ageMs(lookup.entry.sentAt, now), input)
    );
  }

  /** Pairs a response with the request as it was sent, and caches it if that is safe. */
  #onResponse(
    input: Pick<ValidationInput, "tenantId" | "digest" | "followed" | "isDelegated">,
    { request, prefetch }: SentRequest,
    response: ValidateReply,
  ): RequestAndReply {
    const { cache, counters, options } = this.#context;
    const { tenantId = "", digest, followed } = input;
    const allowedTenantIds = tenantId === "" ? options.tenantIds : undefined;
    if (request === undefined)
      throw new Error("Internal error: a validation response arrived before its request was sent");
    if (followed !== undefined) return { request, reply: withSession(response, followed) };
    if (ignoresDelegation(input, response)) return { request, reply: response };
    const reply = this.#uncacheableIfTenantUnwatched(
      restrictToTenants(response, allowedTenantIds ?? [tenantId]),
    );
    passProofOn(cache.findById(request.sessionId)?.snapshot.session, reply);
    const now = instantOf(this.#clock);
    const notCachedReason = cache.cacheResponse(request, { digest, reply }, now);
    if (notCachedReason !== undefined) countOne(counters.fillsRefused, notCachedReason);
    if (prefetch !== undefined) {
      const verdict = cache.checkResponse(request, reply, now);
      if (verdict.kind === "accept") {
        const accepted = { snapshot: verdict.snapshot, sentAt: request.sentAt };
        this.#context.prefetch.onAccepted(prefetch, accepted, response.delegations);
      }
    }
    this.#context.onResponse(request, reply);
    return { request, reply };
  }

  /**
   * Marks a response as not cacheable if this client may not receive its tenant's events (P-62).
   */
  #uncacheableIfTenantUnwatched(reply: ValidationReply): ValidationReply {
    const isTenantWatched = this.#context.synchronizer.coverage.includes(
      reply.session?.tenantId ?? "",
    );
    return isTenantWatched ? reply : { ...reply, cacheable: false };
  }

  /**
   * Returns the result after a failed call: `stale` if the caller allows it, and `unavailable`
   * otherwise.
   */
  #onFailure(
    input: ValidationInput,
    error: Pick<SessionAuthorityError, "reason" | "retryAfterMs">,
  ): ValidationResult {
    const { reason, retryAfterMs } = error;
    // During a failover, the responses of an instance that still uses the old primary are unusable.
    const isOutage =
      STALE_ALLOWED_REASONS.has(reason) || (input.ridesOutage && reason === "unusable-reply");
    const stale = isOutage && input.staleMaxMs > 0 ? this.#fromStaleEntry(input) : undefined;
    if (stale !== undefined) return stale;
    this.#context.counters.unavailable += 1;
    return {
      validation: {
        kind: "unavailable",
        reason,
        ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
      },
    };
  }

  #fromStaleEntry(input: ValidationInput): ValidationResult | undefined {
    const { cache, counters, touchReporter, synchronizer } = this.#context;
    const now = instantOf(this.#clock);
    const staleHit = cache.lookupStale(input, now);
    if (staleHit === undefined || failsOnEstimate(staleHit.entry, input, now)) return undefined;
    const { entry } = staleHit;
    const { snapshot } = entry;
    if (isOtherTenant(input, snapshot.session.tenantId))
      return this.#refuseLiveSession(snapshot, OTHER_TENANT_VERDICT);
    const verdict = checkConditions(snapshot, input, ageMs(entry.sentAt, now));
    if (verdict.kind === "refused") return this.#refuseLiveSession(snapshot, verdict);
    counters.staleAccepts += 1;
    synchronizer.recordStaleAccept();
    if (input.touch) touchReporter.record(snapshot.session, input.digest, now);
    return {
      validation: { kind: "stale", session: snapshot.session, ageMs: staleHit.ageMs },
      sourceEntry: entry,
    };
  }

  #refuseLiveSession(
    { session: { sessionId, tenantId } }: SessionSnapshot,
    { outcome, mismatches = [] }: Extract<ConditionVerdict, { kind: "refused" }>,
  ): ValidationResult {
    const refusalReporter = this.#context.refusalReporters.of(tenantId);
    if (outcome === "binding-mismatch") refusalReporter?.recordMismatch(sessionId, mismatches);
    // The authority has no such outcome, and considers a guest's token valid.
    else if (outcome !== "anonymous") refusalReporter?.recordRoutine(outcome);
    return { validation: { kind: "invalid", outcome } };
  }

  /** True, and counted, if the authority would not record activity at this age of its response. */
  #skipsTouch(elapsedMs: number, dueAtAgeMs = 0): boolean {
    const isSkipped = elapsedMs < dueAtAgeMs;
    if (isSkipped) this.#context.counters.touchesSkipped += 1;
    return isSkipped;
  }

  #isNearIdleExpiry(
    snapshot: SessionSnapshot,
    elapsedMs: number,
    input?: ValidationInput,
  ): boolean {
    if (snapshot.session.idleExpiresAtMs === undefined) return false;
    // An adapter refetches early, so that an active user's entry lasts through an outage.
    const outageMs =
      input?.ridesOutage === true ? Math.min(input.staleMaxMs, snapshot.validForMs / 2) : 0;
    return (
      snapshot.validForMs - elapsedMs <= Math.max(outageMs, 2 * this.#context.options.touchFlushMs)
    );
  }
}

/** True if only the authority can tell, because a signed session's age is an upper bound (P-166). */
function failsOnEstimate(entry: CacheEntry, input: ValidationInput, now: Instant): boolean {
  if (entry.sendSequence !== SIGNED_SEQUENCE || input.conditions?.maxAuthAgeMs === undefined)
    return false;
  const verdict = checkConditions(entry.snapshot, input, ageMs(entry.sentAt, now));
  return verdict.kind === "refused" && verdict.outcome === "authentication-too-old";
}

/** True for a response that no authority gives to a delegation token that it has checked (P-149). */
function ignoresDelegation(
  { isDelegated }: Pick<ValidationInput, "isDelegated">,
  { outcome, delegationValidForMs }: ValidationReply,
): boolean {
  if (!isDelegated) return false;
  return outcome === "valid" ? delegationValidForMs === undefined : outcome === "malformed";
}

/**
 * Removes the session from a response about another tenant, so that the response is discarded
 * (P-103).
 */
function restrictToTenants(reply: ValidationReply, tenantIds: readonly string[]): ValidationReply {
  const isOutOfScope = reply.session !== undefined && !isServed(tenantIds, reply.session.tenantId);
  return isOutOfScope ? { ...reply, session: undefined } : reply;
}

/**
 * Adds the already known session to a response for a followed session, which carries no session
 * data.
 */
function withSession(reply: ValidationReply, { session }: FollowTarget): ValidationReply {
  return { ...reply, session };
}

function followedSessionOf({ followed, sessionId }: ValidationInput): ValidateCall["followed"] {
  return followed && { sessionId, tokenFamily: followed.tokenFamily };
}
