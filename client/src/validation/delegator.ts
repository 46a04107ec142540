import { BoundedMap } from "../base/bounded-map.ts";
import {
  type FailureReason,
  SessionAuthorityError,
  toSessionAuthorityError,
} from "../base/errors.ts";
import { ageMs, instantOf } from "../base/instant.ts";
import type { Session } from "../base/session.ts";
import { Token } from "../base/token.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import { KEY_TRUST_MS, type KeyUse } from "../cache/verification.ts";
import type { ResolvedOptions } from "../options/client-options.ts";
import { listOf, name, numberInRange } from "../options/option-validators.ts";
import { readArgument, readOptions, type Schema } from "../options/read-options.ts";
import { inBackground } from "../tracing/background.ts";
import type { DelegateCall, Transport } from "../transport/transport.ts";
import { RetryAfterGate } from "./retry-after-gate.ts";
import { SignedSessionCopy } from "./signed-session-copy.ts";
import { TOKEN_PROOFS } from "./token-proofs.ts";
import {
  type AdapterValidateOptions,
  type Conditions,
  OUTAGE_MAX_MS,
  RECHECK,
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

/** A header token is replaced before a call if it has less time left than this, in ms. */
const HEADER_RESERVE_MS = 180_000;
const RENEWAL_RETRY_MS = 10_000;
/** If exchanges fail, a token is reused for five minutes after its key was last confirmed. */
const OUTAGE_KEY_TRUST_MS = 300_000 - KEY_TRUST_MS;

interface DelegatorContext {
  readonly options: ResolvedOptions;
  readonly transport: Transport;
  readonly cache: ValidationCache;
  readonly validator: Validator;
}

interface IssuedToken extends KeyUse {
  readonly token: Token;
  /** The age at which reuse ends, unless there is an outage, in ms. */
  readonly reuseForMs: number;
  /** The age from which a request starts an exchange without waiting for it, in ms. */
  renewInMs: number;
  readonly signed: SignedSessionCopy | undefined;
}

type Delegated = Extract<Delegation, { kind: "delegated" }>;
type Credential = Pick<DelegateCall, "token" | "tokenProof">;

/** Exchanges session tokens for delegation tokens, and reuses them (P-153, P-167). */
export class Delegator {
  readonly #context: DelegatorContext;
  readonly #issued: BoundedMap<string, IssuedToken>;
  readonly #retryAfterGate: RetryAfterGate;
  readonly #inFlight = new Map<string, Promise<Delegation>>();

  constructor(context: DelegatorContext) {
    this.#context = context;
    this.#retryAfterGate = new RetryAfterGate(context.options.clock);
    this.#issued = new BoundedMap(context.options.cache.entriesMax, () => undefined);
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
    const given = Object.assign(options, { tenantId }, RECHECK);
    const [{ validation, sourceEntry }, credential] = await this.#validate(token, given, request);
    if (validation.kind === "invalid") return validation;
    if (validation.kind === "unavailable") throw cannotDelegate(validation);
    const { session } = validation;
    const { sessionId } = session;
    const family = sourceEntry?.snapshot.tokenFamily;
    const isForImmediateUse = lifetimeMs === undefined;
    const forHeader = isForImmediateUse && request?.isHeader === true;
    const key = JSON.stringify([tenantId, sessionId, family, audience, lifetimeMs, forHeader]);
    const call = { tenantId, audience, lifetimeMs, forHeader, ...credential };
    const isStale = validation.kind === "stale";
    const reused = this.#reuse(key, isForImmediateUse && isStale, isStale ? undefined : call);
    let result = reused ?? (await this.#exchangeOrReuse(key, call, isForImmediateUse));
    if (!forHeader || result.kind !== "delegated") return result;
    if (this.#context.cache.listedKeys.areSignedSessionsOff) return result;
    request.signedSession = this.#signedSessionOf(key, result, session);
    if (request.signedSession !== undefined || reused === undefined || isStale) return result;
    result = (await this.#renewSignedSession(key, call, session)) ?? result;
    request.signedSession = this.#signedSessionOf(key, result, session);
    return result;
  }

  clear(): void {
    this.#issued.clear();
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

  /** Returns an earlier token if it may be reused, and renews it with `call` if that is due. */
  #reuse(key: string, isOutage: boolean, call?: DelegateCall): Delegated | undefined {
    const issued = this.#issued.get(key);
    if (issued === undefined) return undefined;
    const { token, validForMs, sentAt, reuseForMs } = issued;
    const { cache, options } = this.#context;
    const now = instantOf(options.clock);
    const spentMs = ageMs(sentAt, now);
    // Leave time for the call, because the receiver rejects an expired token as invalid.
    if (spentMs >= (isOutage ? validForMs - options.deadlineMs : reuseForMs)) return undefined;
    const staleMaxMs = isOutage ? OUTAGE_KEY_TRUST_MS : 0;
    if (cache.listedKeys.trustedForMs(issued, now, staleMaxMs) <= 0) return undefined;
    if (call !== undefined && spentMs >= issued.renewInMs) {
      issued.renewInMs = spentMs + RENEWAL_RETRY_MS;
      // A lasting failure reaches the request that finds the token too old.
      inBackground(() => this.#joinOrStart(key, call)).catch(() => undefined);
    }
    return { kind: "delegated", token, validForMs: validForMs - spentMs };
  }

  /** Exchanges the user's token. During an outage, it falls back to an older delegation token. */
  async #exchangeOrReuse(
    key: string,
    call: DelegateCall,
    isForImmediateUse: boolean,
  ): Promise<Delegation> {
    try {
      return await this.#joinOrStart(key, call);
    } catch (thrown) {
      const error = toSessionAuthorityError(thrown);
      const older = this.#reuse(key, isForImmediateUse && STALE_ALLOWED_REASONS.has(error.reason));
      if (older === undefined) throw error;
      return older;
    }
  }

  /** Returns the signed session that names this token, unless it is known to be out of date. */
  #signedSessionOf(key: string, { token }: Delegated, session: Session): Token | undefined {
    const { cache, options } = this.#context;
    const issued = this.#issued.get(key);
    if (issued === undefined || !Object.is(issued.token, token)) return undefined;
    return issued.signed?.valueFor(session, cache, instantOf(options.clock));
  }

  /**
   * Exchanges again for a newer signed session, if the last exchange returned one. It never rejects,
   * because the reused token also works alone.
   */
  async #renewSignedSession(
    key: string,
    call: DelegateCall,
    session: Session,
  ): Promise<Delegated | undefined> {
    const { clock, inFlightMax } = this.#context.options;
    if (this.#issued.get(key)?.signed?.mayRenew(instantOf(clock)) !== true) return undefined;
    const isShared = this.#inFlight.has(key);
    // After a failover, every copy is out of date. Leave room for the sessions that have no token.
    if (!isShared && this.#inFlight.size >= inFlightMax / 2) return undefined;
    const result = await this.#joinOrStart(key, call).catch(() => undefined);
    const renewed = result?.kind === "delegated" ? result : undefined;
    // A shared exchange that succeeded may only have been sent before the change.
    const isInVain = renewed ? !isShared && !this.#signedSessionOf(key, renewed, session) : true;
    if (isInVain) this.#issued.get(key)?.signed?.backOff(instantOf(clock));
    return renewed;
  }

  async #joinOrStart(key: string, call: DelegateCall): Promise<Delegation> {
    const shared = this.#inFlight.has(key) ? await this.#inFlight.get(key) : undefined;
    // A shared rejection may concern another token of the same family.
    if (shared?.kind === "delegated") return shared;
    const delayed = this.#retryAfterGate.find(key);
    if (delayed !== undefined) throw delayed;
    if (this.#inFlight.size >= this.#context.options.inFlightMax)
      throw cannotDelegate({ reason: "too-many-calls" });
    const exchange = this.#exchange(key, call).finally(() => this.#inFlight.delete(key));
    this.#inFlight.set(key, exchange);
    return await exchange.catch((thrown: unknown) => {
      this.#retryAfterGate.record(key, toSessionAuthorityError(thrown));
      throw thrown;
    });
  }

  async #exchange(key: string, call: DelegateCall): Promise<Delegation> {
    const { transport, options, cache } = this.#context;
    const sentAt = instantOf(options.clock);
    const reply = await transport.delegate(call, { deadlineMs: options.deadlineMs });
    const { outcome, ended, validForMs, renewInMs = Infinity, delegationKey } = reply;
    // The token has just been valid, so this response may come from an old primary.
    if (outcome === "not-found") throw cannotDelegate({ reason: "behind" });
    if (outcome !== "valid") return { kind: "invalid", outcome, ...(ended && { ended }) };
    const token = new Token(reply.token);
    const reuseForMs =
      renewInMs === Infinity
        ? Math.min(validForMs / 2, KEY_TRUST_MS)
        : validForMs - Math.min(HEADER_RESERVE_MS, 0.75 * (validForMs - renewInMs));
    const { signedSession } = reply;
    const isExpected = call.forHeader === true && cache.listedKeys.areSignedSessionsExpected;
    const signed =
      signedSession !== undefined || isExpected
        ? new SignedSessionCopy(signedSession, sentAt, this.#issued.get(key)?.signed)
        : undefined;
    this.#issued.set(key, {
      ...{ token, validForMs, sentAt, reuseForMs, key: delegationKey, signed },
      renewInMs: Math.min(renewInMs, signed?.renewInMs ?? Infinity),
    });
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
