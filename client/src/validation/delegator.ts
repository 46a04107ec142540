import { BoundedMap } from "../base/bounded-map.js";
import {
  type FailureReason,
  SessionAuthorityError,
  toSessionAuthorityError,
} from "../base/errors.js";
import { ageMs, type Instant, instantOf } from "../base/instant.js";
import { Token } from "../base/token.js";
import { KEY_TRUST_MS } from "../cache/verification.js";
import type { ResolvedOptions } from "../options/client-options.js";
import { listOf, name, numberInRange } from "../options/option-validators.js";
import { readArgument, readOptions, type Schema } from "../options/read-options.js";
import { unsupported } from "../transport/custom-transport.js";
import type { DelegateCall, Transport } from "../transport/transport.js";
import { RetryAfterGate } from "./retry-after-gate.js";
import { type Conditions, OUTAGE_MAX_MS, VALIDATE } from "./validate-options.js";
import type { Validation } from "./validation.js";
import { STALE_ALLOWED_REASONS, type Validator } from "./validator.js";

/** Where and for how long a delegation token works. */
export interface DelegationTerms {
  /** The services that may accept the token: 1 to 16 caller names from the authority's configuration. */
  readonly audience: readonly string[];
  /**
   * The token's lifetime in milliseconds, from 1,000 to the authority's `delegation.max_lifetime`.
   * A reused token has spent up to a minute of it, and at most half. Set it for jobs and streams.
   * Without it, a token has three to five minutes left, or less during an outage.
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

interface DelegatorContext {
  readonly options: ResolvedOptions;
  readonly transport: Transport;
  readonly validator: Validator;
}

interface IssuedToken {
  readonly token: Token;
  readonly validForMs: number;
  readonly sentAt: Instant;
}

/** Exchanges session tokens for delegation tokens, and reuses them (P-153). */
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
    input: DelegateOptions & { readonly [OUTAGE_MAX_MS]?: number },
    tenantId: string,
  ): Promise<Delegation> {
    const { audience: names, lifetimeMs, ...conditions } = readOptions(input, DELEGATE);
    const audience = [...readArgument(names, "audience", DELEGATE.audience)].sort();
    const options = { ...conditions, touch: false, [OUTAGE_MAX_MS]: input[OUTAGE_MAX_MS] ?? 0 };
    const scope = { tenantIds: [tenantId] };
    const { validator } = this.#context;
    // An adapter's request with a stale session has already waited for the authority.
    const { validation, sourceEntry } =
      validator.validateCached(token, options, scope) ??
      (await validator.validate(token, options, scope));
    if (validation.kind === "invalid") return validation;
    if (validation.kind === "unavailable") throw cannotDelegate(validation);
    const { sessionId } = validation.session;
    const family = sourceEntry?.snapshot.tokenFamily;
    const key = JSON.stringify([tenantId, sessionId, family, audience, lifetimeMs]);
    const isForImmediateUse = lifetimeMs === undefined;
    const call = { tenantId, token: Token.charactersOf(token) ?? "", audience, lifetimeMs };
    try {
      const reused = this.#reuse(key, isForImmediateUse && validation.kind === "stale");
      const shared =
        reused ?? (this.#inFlight.has(key) ? await this.#inFlight.get(key) : undefined);
      // A shared rejection may concern another token of the same family.
      if (shared?.kind === "delegated") return shared;
      const delayed = this.#retryAfterGate.find(key);
      if (delayed !== undefined) throw delayed;
      if (this.#inFlight.size >= this.#context.options.inFlightMax)
        throw cannotDelegate({ reason: "too-many-calls" });
      const exchange = this.#exchange(key, call).finally(() => this.#inFlight.delete(key));
      this.#inFlight.set(key, exchange);
      return await exchange;
    } catch (thrown) {
      const error = toSessionAuthorityError(thrown);
      this.#retryAfterGate.record(key, error);
      const reused = this.#reuse(key, isForImmediateUse && STALE_ALLOWED_REASONS.has(error.reason));
      if (reused === undefined) throw error;
      return reused;
    }
  }

  clear(): void {
    this.#issued.clear();
  }

  #reuse(key: string, untilExpiry: boolean): Delegation | undefined {
    const issued = this.#issued.get(key);
    if (issued === undefined) return undefined;
    const { token, validForMs, sentAt } = issued;
    const { clock, deadlineMs } = this.#context.options;
    const spentMs = ageMs(sentAt, instantOf(clock));
    // Leave time for the call, because the receiver rejects an expired token as invalid.
    const limitMs = untilExpiry ? validForMs - deadlineMs : Math.min(validForMs / 2, KEY_TRUST_MS);
    if (spentMs >= limitMs) return undefined;
    return { kind: "delegated", token, validForMs: validForMs - spentMs };
  }

  async #exchange(key: string, call: DelegateCall): Promise<Delegation> {
    const { transport, options } = this.#context;
    if (transport.delegate === undefined) throw unsupported("delegate");
    const sentAt = instantOf(options.clock);
    const reply = await transport.delegate(call, { deadlineMs: options.deadlineMs });
    const { outcome, ended, validForMs } = reply;
    // The token has just been valid, so this response may come from an old primary.
    if (outcome === "not-found") throw cannotDelegate({ reason: "behind" });
    if (outcome !== "valid") return { kind: "invalid", outcome, ...(ended && { ended }) };
    const token = new Token(reply.token);
    this.#issued.set(key, { token, validForMs, sentAt });
    return { kind: "delegated", token, validForMs };
  }
}

function cannotDelegate(failure: { readonly reason: FailureReason }): SessionAuthorityError {
  const message = `Cannot delegate the session: its token could not be checked (${failure.reason})`;
  return new SessionAuthorityError({ ...failure, applied: "no", message });
}
