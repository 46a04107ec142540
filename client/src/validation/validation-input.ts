import type { Revision } from "../base/revision.ts";
import type { Session } from "../base/session.ts";
import {
  binaryTokenDigest,
  isDelegationToken,
  sessionIdOfDelegation,
  sliceSessionId,
  Token,
} from "../base/token.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import { readOptions } from "../options/read-options.ts";
import { chooseTenant } from "../options/tenant-choice.ts";
import type { ResolvedConditions } from "./conditions.ts";
import {
  type AdapterValidateOptions,
  type Conditions,
  OUTAGE_MAX_MS,
  TOKEN_PROOF,
  VALIDATE,
  type ValidateOptions,
} from "./validate-options.ts";
import type { Validation } from "./validation.ts";

/** A followed session as it was last returned, and the token family to validate. */
export interface FollowTarget {
  readonly session: Session;
  readonly tokenFamily: Revision;
}

/** The tenants that a call may be for. */
export interface TenantScope {
  /** An empty list means all tenants that the caller may access. */
  readonly tenantIds: readonly string[];
  /** True if a call without a tenant accepts any of these tenants instead of being an error. */
  readonly isAny?: boolean;
  /** True if the SDK itself has built the call's options from checked values. */
  readonly isChecked?: boolean;
}

/** The parsed arguments of one validation. */
export interface ValidationInput {
  readonly kind: "input";
  /** Undefined if any of the client's tenants is accepted. */
  readonly tenantId: string | undefined;
  /** The token, or an empty string when a followed session is validated. */
  readonly token: string;
  readonly sessionId: string;
  /** The token's digest. For a followed session, it is a key that cannot collide with a digest. */
  readonly digest: string;
  readonly followed: FollowTarget | undefined;
  /** True if `token` is a delegation token that the caller accepts, or has a proof. */
  readonly isDelegated: boolean;
  readonly tokenProof?: string;
  /** The untrusted signed session that came with a delegation token. */
  readonly signedSession: string | undefined;
  readonly touch: boolean;
  /** Not part of `conditions`, which most calls lack and so need not allocate. */
  readonly allowsAnonymous: boolean;
  readonly conditions: ResolvedConditions | undefined;
  readonly minRevision: Revision | undefined;
  /** 0 if the call has no hint. */
  readonly versionHint: number;
  /** True for a reread, which no cache entry may answer. */
  readonly skipsCache: boolean;
  readonly staleMaxMs: number;
  /** True if `staleMaxMs` comes from a web adapter. */
  readonly ridesOutage: boolean;
  readonly signal: AbortSignal | undefined;
}

const NO_OPTIONS: ValidateOptions = {};

/** The conditions of a call that states none. Its empty binding fails any field that is enforced. */
const DEFAULT_CONDITIONS: ResolvedConditions = {
  audienceClientIds: [],
  binding: {},
  minAal: 0,
  maxAuthAgeMs: undefined,
  requiredAmr: [],
};

/**
 * Parses a validation's arguments, or returns the result directly if the token is missing or
 * malformed. The token is untrusted input and never causes an exception, but an invalid option
 * does.
 */
export function parseValidationInput(
  token: unknown,
  input: AdapterValidateOptions | undefined,
  { scope, cache }: { readonly scope: TenantScope; readonly cache: ValidationCache },
): ValidationInput | Validation {
  const options =
    input === undefined || scope.isChecked === true
      ? (input ?? NO_OPTIONS)
      : readOptions<ValidateOptions>(input, VALIDATE);
  const isAny = scope.isAny === true && options.tenantId === undefined;
  const tenantId = isAny ? undefined : chooseTenant(scope.tenantIds, options.tenantId);
  if (token === undefined || token === null) return { kind: "invalid", outcome: "no-token" };
  const text = Token.charactersOf(token);
  if (text === "") return { kind: "invalid", outcome: "no-token" };
  if (text === undefined) return { kind: "invalid", outcome: "malformed" };
  const isDelegated = options.acceptDelegation === true && isDelegationToken(text);
  const digest = binaryTokenDigest(text, isDelegated);
  if (digest === undefined) return { kind: "invalid", outcome: "malformed" };
  // A string with a cached digest is that entry's token, so its format and checksum need no check.
  const entry = isDelegated ? undefined : cache.findByDigest(digest);
  const sessionId = isDelegated
    ? (cache.verifiedSessionId(digest) ?? sessionIdOfDelegation(text))
    : (entry?.snapshot.session.sessionId ?? sliceSessionId(text));
  if (sessionId === undefined) return { kind: "invalid", outcome: "malformed" };
  const { signedSession } = options;
  const outageMaxMs = input?.[OUTAGE_MAX_MS] ?? 0;
  const parsed: ValidationInput = {
    kind: "input",
    tenantId,
    token: text,
    sessionId,
    // Reuse the entry's own string, so that later comparisons are pointer comparisons.
    digest: entry?.digest ?? digest,
    followed: undefined,
    isDelegated,
    signedSession: isDelegated && isText(signedSession) ? signedSession : undefined,
    touch: !isDelegated && (options.touch ?? true),
    allowsAnonymous: options.allowAnonymous === true,
    conditions: conditionsOf(options, isDelegated),
    minRevision: options.minRevision,
    versionHint: options.versionHint ?? 0,
    skipsCache: false,
    staleMaxMs: options.maxStaleOnErrorMs ?? outageMaxMs,
    ridesOutage: outageMaxMs > 0,
    signal: options.signal,
  };
  const tokenProof = input?.[TOKEN_PROOF];
  if (tokenProof === undefined) return parsed;
  // A digest of its own keeps the retired token from matching the proof's verification.
  return { ...parsed, tokenProof, digest: `${digest} proof`, isDelegated: true };
}

/** Builds the validation of a followed session. It is not activity and accepts no stale result. */
export function followedInput(
  followed: FollowTarget,
  minRevision: Revision | undefined,
): ValidationInput {
  const {
    session: { sessionId, tenantId },
    tokenFamily,
  } = followed;
  return {
    kind: "input",
    tenantId,
    token: "",
    sessionId,
    digest: `${sessionId} ${tokenFamily.generation}-${tokenFamily.sequence}`,
    followed,
    isDelegated: false,
    signedSession: undefined,
    touch: false,
    allowsAnonymous: true,
    conditions: undefined,
    minRevision,
    versionHint: 0,
    skipsCache: false,
    staleMaxMs: 0,
    ridesOutage: false,
    signal: undefined,
  };
}

/**
 * Returns a request's key. It includes the tenant, so tenants never share a request or a retry
 * delay (P-103).
 */
export function keyOf({ digest, tenantId = "" }: ValidationInput): string {
  return `${digest}/${tenantId}`;
}

/** True if the call named a tenant other than `tenantId`. */
export function isOtherTenant(input: ValidationInput, tenantId: string): boolean {
  return input.tenantId !== tenantId && input.tenantId !== undefined;
}

/** False for the default conditions, which must not cost every cache miss a separate touch. */
export function statesConditions({ conditions }: ValidationInput): boolean {
  return conditions !== undefined && conditions !== DEFAULT_CONDITIONS;
}

function isText(value: unknown): value is string {
  return typeof value === "string" && value !== "";
}

function conditionsOf(input: Conditions, isDelegated: boolean): ResolvedConditions | undefined {
  const {
    audienceClientIds,
    requirements,
    binding: presented = DEFAULT_CONDITIONS.binding,
  } = input;
  const binding = isDelegated || presented === false ? undefined : presented;
  if (audienceClientIds === undefined && requirements === undefined) {
    if (binding === undefined) return undefined;
    if (binding === DEFAULT_CONDITIONS.binding) return DEFAULT_CONDITIONS;
  }
  return {
    audienceClientIds: audienceClientIds ?? DEFAULT_CONDITIONS.audienceClientIds,
    binding,
    minAal: requirements?.minAal ?? 0,
    maxAuthAgeMs: requirements?.maxAuthAgeMs,
    requiredAmr: requirements?.requiredAmr ?? DEFAULT_CONDITIONS.requiredAmr,
  };
}
