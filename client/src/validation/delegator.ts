import {
  type FailureReason,
  SessionAuthorityError,
  toSessionAuthorityError,
} from "../base/errors.ts";
import { ageMs, instantOf } from "../base/instant.ts";
import type { Session } from "../base/session.ts";
import { Token } from "../base/token.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import type { ResolvedOptions } from "../options/client-options.ts";
import { listOf, name, numberInRange } from "../options/option-validators.ts";
import { readArgument, readOptions, type Schema } from "../options/read-options.ts";
import { inBackground } from "../tracing/background.ts";
import type { DelegateCall, Transport } from "../transport/transport.ts";
import type { HeaderPrefetch } from "./header-prefetch.ts";
import { type IssuedTokens, keyOfTerms, type TokenTerms } from "./issued-tokens.ts";
import { RetryAfterGate } from "./retry-after-gate.ts";
import { TOKEN_PROOFS } from "./token-proofs.ts";
import {
  type AdapterValidateOptions,
  type Conditions,
  OUTAGE_MAX_MS,
  TOKEN_PROOF,
  VALIDATE,
} from "./validate-options.ts";
import type { Validation, ValidationResult } from "./validation.ts";
import { STALE_ALLOWED_REASONS, type Validator } from "./validator.ts";

/** Where and for how long a delegation token works. */
export interface DelegationTerms {
  /** The services that may accept the token: 1 to 16 caller names from the authority's configuration. */
  readonly audience: readonly string[];
  /**
   * The token's lifetime in milliseconds, from 1,000 to the authority's `delegation.max_lifetime`.
   * A reused token has spent up to a minute of it, and at most half. Set it for jobs and streams.
   * Without it, a token has three to five minutes left, and that of `delegationHeaders` three minutes
   * to `delegation.header_lifetime`. Either may have less during an outage.
   */
  readonly lifetimeMs?: number;
}

/** The options of `delegate`. The conditions apply to the user's token, as in `validate`. */
export interface DelegateOptions extends DelegationTerms, Conditions {}

/** The result of `delegate`: a delegation token, or the reason why the user's token is not valid. */
export type Delegation =
  | {
      /** The user's token is valid. */
      readonly kind: "delegated";
      /** The delegation token. Call `reveal()` to put it into a header or a job. */
      readonly token: Token;
      /** The token's remaining lifetime, in milliseconds. It ends earlier if its session does. */
      readonly validForMs: number;
    }
  | Extract<Validation, { kind: "invalid" }>;

export const DELEGATE: Schema<DelegateOptions> = {
  audience: listOf(name, 1, 16),
  lifetimeMs: numberInRange(1_000, Number.MAX_SAFE_INTEGER, "ms"),
  audienceClientIds: VALIDATE.audienceClientIds,
  binding: VALIDATE.binding,
  requirements: VALIDATE.requirements,
};

/** The key under which a web adapter passes its request to `delegate`. A fake ignores it. */
export const ADAPTER_REQUEST = Symbol("an adapter's request");

export interface AdapterRequest {
  readonly isHeader: boolean;
  readonly staleMaxMs: number;
  /** True if the request has already waited for the authority in vain. */
  readonly isStale: boolean;
  admitted: Admission | undefined;
  /** Set by `delegate` if a signed session should travel with the token. */
  signedSession?: Token | undefined;
}

/** A request's token, and the session with which it was last found valid. */
export interface Admission {
  readonly token: string;
  readonly session: Session;
  /** True while only the token's proof is valid. */
  isRetired?: boolean;
}

const RENEWAL_RETRY_MS = 10_000;

interface DelegatorContext {
  readonly options: ResolvedOptions;
  readonly transport: Transport;
  readonly cache: ValidationCache;
  readonly validator: Validator;
  readonly issued: IssuedTokens;
  readonly prefetch: HeaderPrefetch;
}

type Delegated = Extract<Delegation, { kind: "delegated" }>;
type Credential = Pick<DelegateCall, "token" | "tokenProof">;

/** A token that a request needs, and the call that gets it. */
interface Exchange {
  readonly key: string;
  readonly terms: TokenTerms;
  readonly call: DelegateCall;
}

/** Exchanges session tokens for delegation tokens, and reuses them (P-153, P-167). */
export class Delegator {
  readonly #context: DelegatorContext;
  readonly #retryAfterGate: RetryAfterGate;
  readonly #inFlight = new Map<string, Promise<Delegation>>();

  constructor(context: DelegatorContext) {
    this.#context = context;
    this.#retryAfterGate = new RetryAfterGate(context.options.clock);
  }

  async delegate(
    token: unknown,
    input: DelegateOptions & { readonly [ADAPTER_REQUEST]?: AdapterRequest },
    tenantId: string,
  ): Promise<Delegation> {
    const options: Partial<DelegateOptions> = readOptions(input, DELEGATE);
    const { audience: names, lifetimeMs } = options;
    const audience = [...(names ?? readArgument(names, "audience", DELEGATE.audience))].sort();
    const request = input[ADAPTER_REQUEST];
    const given = Object.assign(options, { tenantId, touch: false, allowAnonymous: true });
    const [{ validation, sourceEntry }, credential] = await this.#validate(token, given, request);
    if (validation.kind === "invalid") return validation;
    if (validation.kind === "unavailable") throw cannotDelegate(validation);
    if (sourceEntry === undefined) throw new Error("Internal error: a valid result has no entry");
    const forHeader = lifetimeMs === undefined && request?.isHeader === true;
    const terms = { snapshot: sourceEntry.snapshot, audience, lifetimeMs, forHeader };
    const call = { tenantId, audience, lifetimeMs, forHeader, ...credential };
    const exchange = { key: keyOfTerms(terms), terms, call };
    const isStale = validation.kind === "stale";
    const reused = this.#reuse(exchange, isStale);
    if (reused !== undefined && !isStale) this.#renewIfDue(exchange);
    let result = reused ?? (await this.#exchangeOrReuse(exchange));
    if (!forHeader || result.kind !== "delegated") return result;
    if (this.#context.cache.listedKeys.areSignedSessionsOff) return result;
    request.signedSession = this.#signedSessionOf(exchange, result);
    if (request.signedSession !== undefined || reused === undefined || isStale) return result;
    result = (await this.#renewSignedSession(exchange)) ?? result;
    request.signedSession = this.#signedSessionOf(exchange, result);
    return result;
  }

  /** Validates the user's token or, if that is retired, the proof of the request's admission. */
  async #validate(
    token: unknown,
    given: AdapterValidateOptions & { readonly tenantId: string },
    request: AdapterRequest | undefined,
  ): Promise<[ValidationResult, Credential]> {
    const { validator } = this.#context;
    const { staleMaxMs = 0, isStale = false, admitted } = request ?? {};
    const scope = { tenantIds: [given.tenantId], isChecked: true };
    const tokenProof = admitted && TOKEN_PROOFS.get(admitted.session);
    const proved =
      admitted && tokenProof !== undefined ? { token: admitted.token, tokenProof } : undefined;
    function withStale(): AdapterValidateOptions {
      return { ...given, [OUTAGE_MAX_MS]: staleMaxMs };
    }
    if (proved === undefined || admitted?.isRetired !== true) {
      const text = Token.charactersOf(token) ?? "";
      const result =
        validator.validateCached(token, isStale ? withStale() : given, scope) ??
        (await validator.validate(token, withStale(), scope));
      const { validation } = result;
      // The token may be one that the handler has issued, and its proof may have a newer key.
      if (request && validation.kind === "valid" && TOKEN_PROOFS.has(validation.session))
        request.admitted = { token: text, session: validation.session };
      // The proof also covers a token whose grace period ends before the exchange arrives. The
      // authority ignores that of another token.
      if (proved === undefined || !mayBeRetired(validation))
        return [result, { token: text, tokenProof }];
    }
    const withProof = { ...withStale(), [TOKEN_PROOF]: tokenProof };
    const result = await validator.validate(proved.token, withProof, scope);
    if (admitted) admitted.isRetired = result.sourceEntry !== undefined;
    return [result, proved];
  }

  /** Returns an earlier token if it may be reused. */
  #reuse({ key, terms }: Exchange, isOutage: boolean): Delegated | undefined {
    const now = instantOf(this.#context.options.clock);
    const issued = this.#context.issued.findReusable(key, now, isOutage);
    if (issued === undefined) return undefined;
    this.#context.issued.markUsed(key, issued);
    issued.creditFor?.recordDemand(terms.audience);
    issued.creditFor = undefined;
    const { token, validForMs, sentAt } = issued;
    return { kind: "delegated", token, validForMs: validForMs - ageMs(sentAt, now) };
  }

  /** Starts an exchange in the background if the token or its signed session is due for one. */
  #renewIfDue(exchange: Exchange): void {
    const { cache, options } = this.#context;
    const issued = this.#context.issued.get(exchange.key);
    if (issued === undefined) return;
    const now = instantOf(options.clock);
    const spentMs = ageMs(issued.sentAt, now);
    const isDue =
      spentMs >= issued.renewInMs ||
      issued.signed?.isDue(exchange.terms.snapshot.session, cache, now) === true;
    if (!isDue || spentMs < issued.retryInMs) return;
    issued.retryInMs = spentMs + RENEWAL_RETRY_MS;
    // A lasting failure reaches the request that finds the token too old.
    inBackground(() => this.#joinOrStart(exchange)).catch(() => undefined);
  }

  /** Exchanges the user's token. During an outage, it falls back to an older delegation token. */
  async #exchangeOrReuse(exchange: Exchange): Promise<Delegation> {
    try {
      return await this.#joinOrStart(exchange);
    } catch (thrown) {
      const error = toSessionAuthorityError(thrown);
      const older = this.#reuse(exchange, STALE_ALLOWED_REASONS.has(error.reason));
      if (older === undefined) throw error;
      return older;
    }
  }

  /** Returns the signed session that names this token, unless it is known to be out of date. */
  #signedSessionOf({ key, terms }: Exchange, { token }: Delegated): Token | undefined {
    const { cache, options } = this.#context;
    const issued = this.#context.issued.get(key);
    if (issued === undefined || !Object.is(issued.token, token)) return undefined;
    return issued.signed?.valueFor(terms.snapshot.session, cache, instantOf(options.clock));
  }

  /**
   * Exchanges again for a newer signed session, if the last exchange returned one. It never rejects,
   * because the reused token also works alone.
   */
  async #renewSignedSession(exchange: Exchange): Promise<Delegated | undefined> {
    const { issued, options } = this.#context;
    const { clock, inFlightMax } = options;
    const { key } = exchange;
    if (issued.get(key)?.signed?.mayRenew(instantOf(clock)) !== true) return undefined;
    const isShared = this.#inFlight.has(key);
    // After a failover, every copy is out of date. Leave room for the sessions that have no token.
    if (!isShared && this.#inFlight.size >= inFlightMax / 2) return undefined;
    const result = await this.#joinOrStart(exchange).catch(() => undefined);
    const renewed = result?.kind === "delegated" ? result : undefined;
    // A shared exchange that succeeded may only have been sent before the change.
    const isInVain = renewed ? !isShared && !this.#signedSessionOf(exchange, renewed) : true;
    if (isInVain) issued.get(key)?.signed?.backOff(instantOf(clock));
    return renewed;
  }

  async #joinOrStart(exchange: Exchange): Promise<Delegation> {
    const { key } = exchange;
    const shared = this.#inFlight.has(key) ? await this.#inFlight.get(key) : undefined;
    // A shared rejection may concern another token of the same family.
    if (shared?.kind === "delegated") return shared;
    const delayed = this.#retryAfterGate.find(key);
    if (delayed !== undefined) throw delayed;
    if (this.#inFlight.size >= this.#context.options.inFlightMax)
      throw cannotDelegate({ reason: "too-many-calls" });
    const pending = this.#send(exchange).finally(() => this.#inFlight.delete(key));
    this.#inFlight.set(key, pending);
    return await pending.catch((thrown: unknown) => {
      this.#retryAfterGate.record(key, toSessionAuthorityError(thrown));
      throw thrown;
    });
  }

  async #send({ terms, call }: Exchange): Promise<Delegation> {
    const { transport, options, issued, prefetch } = this.#context;
    const sentAt = instantOf(options.clock);
    const reply = await transport.delegate(call, { deadlineMs: options.deadlineMs });
    const { outcome, ended } = reply;
    // The token has just been valid, so this response may come from an old primary.
    if (outcome === "not-found") throw cannotDelegate({ reason: "behind" });
    if (outcome !== "valid") return { kind: "invalid", outcome, ...(ended && { ended }) };
    if (reply.isStreamed !== true) prefetch.recordAllowed(sentAt);
    if (terms.forHeader === true) prefetch.recordExchange(terms);
    const { token, validForMs } = issued.put(terms, reply, sentAt);
    return { kind: "delegated", token, validForMs };
  }
}

/** The authority remembers only a session's most recent retired tokens. */
export function mayBeRetired(result: Validation): boolean {
  return result.kind === "invalid" && ["rotated", "not-found"].includes(result.outcome);
}

function cannotDelegate(failure: { readonly reason: FailureReason }): SessionAuthorityError {
  const message = `Cannot delegate the session: its token could not be checked (${failure.reason})`;
  return new SessionAuthorityError({ ...failure, applied: "no", message });
}
