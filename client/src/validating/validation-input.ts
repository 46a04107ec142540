import { keptAddress, keptUserAgent } from "../base/device-bounds.js";
import type { Revision } from "../base/revision.js";
import type { Session } from "../base/session.js";
import { keptDigest, sessionIdIn, Token } from "../base/token.js";
import type { ValidationCache } from "../cache/validation-cache.js";
import { readOptions } from "../options/read-options.js";
import { chooseTenant } from "../options/tenant-choice.js";
import type { ResolvedConditions } from "./conditions.js";
import type { Conditions, ValidateOptions } from "./validate-options.js";
import { VALIDATE } from "./validate-shapes.js";
import type { Validation } from "./validation.js";

/** A session that is followed, as an answer showed it, and the token family to ask about. */
export interface Followed {
  readonly session: Session;
  readonly tokenFamily: Revision;
}

/** The tenants that a call may be for. */
export interface TenantScope {
  /** None means all that the caller may see. */
  readonly tenantIds: readonly string[];
  /** True if a call that names no tenant means any of them, and is no mistake. */
  readonly isAny?: boolean;
}

/** One call, with everything it needs read once. */
export interface ValidationInput {
  readonly kind: "asked";
  /** Undefined: any tenant of the client. */
  readonly tenantId: string | undefined;
  /** Empty for a followed session. */
  readonly token: string;
  readonly sessionId: string;
  /** The digest of the token; for a followed session a name that no token has. */
  readonly digest: string;
  readonly followed: Followed | undefined;
  readonly touch: boolean;
  readonly conditions: ResolvedConditions | undefined;
  readonly minRevision: Revision | undefined;
  readonly staleMaxMs: number;
  readonly signal: AbortSignal | undefined;
}

const NO_OPTIONS: ValidateOptions = {};

/**
 * Reads a call, or answers it at once if the token cannot be one. A token comes from outside,
 * so whatever it is has an answer; an option of the wrong kind throws.
 */
export function readCall(
  token: unknown,
  given: ValidateOptions | undefined,
  { scope, cache }: { readonly scope: TenantScope; readonly cache: ValidationCache },
): ValidationInput | Validation {
  const options = given === undefined ? NO_OPTIONS : readOptions(given, VALIDATE);
  const isAny = scope.isAny === true && options.tenantId === undefined;
  const tenantId = isAny ? undefined : chooseTenant(scope.tenantIds, options.tenantId);
  if (token === undefined || token === null) return { kind: "invalid", outcome: "no-token" };
  const text = Token.charactersOf(token);
  if (text === "") return { kind: "invalid", outcome: "no-token" };
  const digest = text === undefined ? undefined : keptDigest(text);
  if (text === undefined || digest === undefined) return { kind: "invalid", outcome: "malformed" };
  // A text with the digest of an entry is that token: its shape and checksum were checked before.
  const entry = cache.entryOfDigest(digest);
  const sessionId = entry?.facts.session.sessionId ?? sessionIdIn(text);
  if (sessionId === undefined) return { kind: "invalid", outcome: "malformed" };
  return {
    kind: "asked",
    tenantId,
    token: text,
    sessionId,
    // The entry's own string is compared by its address from here on.
    digest: entry?.digest ?? digest,
    followed: undefined,
    touch: options.touch ?? true,
    conditions: given === undefined ? undefined : conditionsOf(options),
    minRevision: options.minRevision,
    staleMaxMs: options.maxStaleOnErrorMs ?? 0,
    signal: options.signal,
  };
}

/** Makes the request about a followed session. Nobody used it, and nobody accepts a stale answer. */
export function askFollowed(
  followed: Followed,
  minRevision: Revision | undefined,
): ValidationInput {
  const {
    session: { sessionId, tenantId },
    tokenFamily,
  } = followed;
  return {
    kind: "asked",
    tenantId,
    token: "",
    sessionId,
    digest: `${sessionId} ${tokenFamily.generation}-${tokenFamily.sequence}`,
    followed,
    touch: false,
    conditions: undefined,
    minRevision,
    staleMaxMs: 0,
    signal: undefined,
  };
}

/** Names a request, so that no tenant joins another's or is held back by it (P-103). */
export function keyOf({ digest, tenantId = "" }: ValidationInput): string {
  return `${digest}/${tenantId}`;
}

/** True if a call asked about another tenant than this one. */
export function isForAnother(asked: ValidationInput, tenantId: string): boolean {
  return asked.tenantId !== tenantId && asked.tenantId !== undefined;
}

function conditionsOf(given: Conditions): ResolvedConditions | undefined {
  const { audienceClientIds = [], binding, requirements } = given;
  if (audienceClientIds.length === 0 && binding === undefined && requirements === undefined) {
    return undefined;
  }
  return {
    audienceClientIds,
    binding: binding && {
      ipAddress: keptAddress(binding.ipAddress ?? ""),
      userAgent: keptUserAgent(binding.userAgent ?? ""),
      deviceId: binding.deviceId ?? "",
    },
    minAal: requirements?.minAal ?? 0,
    maxAuthAgeMs: requirements?.maxAuthAgeMs,
    requiredAmr: requirements?.requiredAmr ?? [],
  };
}
