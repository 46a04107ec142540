import * as wire from "@coatcheck/proto";

import { unusableReply } from "../base/errors.ts";
import type {
  BindingMode,
  InitiatingEntity,
  Propagation,
  RevocationReason,
  RotationTrigger,
  Session,
  ValidationOutcome,
} from "../base/session.ts";

export const OUTCOMES = {
  valid: wire.ValidationOutcome.VALID,
  malformed: wire.ValidationOutcome.MALFORMED,
  "not-found": wire.ValidationOutcome.NOT_FOUND,
  "expired-idle": wire.ValidationOutcome.EXPIRED_IDLE,
  "expired-absolute": wire.ValidationOutcome.EXPIRED_ABSOLUTE,
  revoked: wire.ValidationOutcome.REVOKED,
  rotated: wire.ValidationOutcome.ROTATED,
  "binding-mismatch": wire.ValidationOutcome.BINDING_MISMATCH,
  "insufficient-aal": wire.ValidationOutcome.INSUFFICIENT_AAL,
  "authentication-too-old": wire.ValidationOutcome.AUTHENTICATION_TOO_OLD,
} satisfies Record<ValidationOutcome, wire.ValidationOutcome>;

export const REASONS = {
  unspecified: wire.RevocationReason.UNSPECIFIED,
  "user-logout": wire.RevocationReason.USER_LOGOUT,
  admin: wire.RevocationReason.ADMIN,
  "credential-change": wire.RevocationReason.CREDENTIAL_CHANGE,
  "account-disabled": wire.RevocationReason.ACCOUNT_DISABLED,
  "limit-exceeded": wire.RevocationReason.LIMIT_EXCEEDED,
  "token-reuse": wire.RevocationReason.TOKEN_REUSE,
  "security-policy": wire.RevocationReason.SECURITY_POLICY,
  "client-disconnect": wire.RevocationReason.CLIENT_DISCONNECT,
  replaced: wire.RevocationReason.REPLACED,
} satisfies Record<RevocationReason, wire.RevocationReason>;

export const ENTITIES = {
  unspecified: wire.InitiatingEntity.UNSPECIFIED,
  admin: wire.InitiatingEntity.ADMIN,
  user: wire.InitiatingEntity.USER,
  policy: wire.InitiatingEntity.POLICY,
  system: wire.InitiatingEntity.SYSTEM,
} satisfies Record<InitiatingEntity, wire.InitiatingEntity>;

export const TRIGGERS = {
  periodic: wire.RotationTrigger.PERIODIC,
  login: wire.RotationTrigger.LOGIN,
  reauthentication: wire.RotationTrigger.REAUTHENTICATION,
  "privilege-change": wire.RotationTrigger.PRIVILEGE_CHANGE,
  "credential-change": wire.RotationTrigger.CREDENTIAL_CHANGE,
} satisfies Record<RotationTrigger, wire.RotationTrigger>;

export const PROPAGATIONS = {
  committed: wire.Propagation.COMMITTED,
  replicated: wire.Propagation.REPLICATED,
  everywhere: wire.Propagation.EVERYWHERE,
} satisfies Record<Propagation, wire.Propagation>;

const BINDING_MODES = {
  off: wire.BindingMode.OFF,
  warn: wire.BindingMode.WARN,
  enforce: wire.BindingMode.ENFORCE,
} satisfies Record<BindingMode, wire.BindingMode>;

const OUTCOME_OF = inverse(OUTCOMES);
const REASON_OF = inverse(REASONS);
const ENTITY_OF = inverse(ENTITIES);
const TRIGGER_OF = inverse(TRIGGERS);
const PROPAGATION_OF = inverse(PROPAGATIONS);
const BINDING_MODE_OF = inverse(BINDING_MODES);

/** Decodes a validation outcome. An unknown value makes the response unusable. */
export function fromOutcome(value: wire.ValidationOutcome): ValidationOutcome {
  const outcome = OUTCOME_OF.get(value);
  if (outcome === undefined) throw unusableReply(`unknown validation outcome ${value}`);
  return outcome;
}

/**
 * Decodes a revocation reason. An unknown value becomes `unspecified`, since the session has ended
 * either way.
 */
export function fromReason(value: wire.RevocationReason): RevocationReason {
  return REASON_OF.get(value) ?? "unspecified";
}

/** Reads an initiator. An unknown one becomes `unspecified`. */
export function fromEntity(value: wire.InitiatingEntity): InitiatingEntity {
  return ENTITY_OF.get(value) ?? "unspecified";
}

/** Reads a rotation's trigger; undefined if there is none or this library does not know it. */
export function fromTrigger(value: wire.RotationTrigger): RotationTrigger | undefined {
  return TRIGGER_OF.get(value);
}

/**
 * Decodes a propagation level. An unknown value counts as `committed`, because the call succeeded.
 */
export function fromPropagation(value: wire.Propagation): Propagation {
  return PROPAGATION_OF.get(value) ?? "committed";
}

/** Decodes a session state. An unknown value makes the response unusable. */
export function fromState(state: wire.SessionState): Session["state"] {
  switch (state) {
    case wire.SessionState.ACTIVE:
      return "active";
    case wire.SessionState.REVOKED:
      return "revoked";
    case wire.SessionState.EXPIRED:
      return "expired";
    case wire.SessionState.UNSPECIFIED:
      throw unusableReply("the session has no state");
    default:
      throw unusableReply(`unknown session state ${String(state)}`);
  }
}

/** Decodes a binding mode. An unknown mode is treated as `enforce`, which is the safe choice. */
export function fromBindingMode(mode: wire.BindingMode | undefined): BindingMode {
  if (mode === undefined || mode === wire.BindingMode.UNSPECIFIED) return "off";
  return BINDING_MODE_OF.get(mode) ?? "enforce";
}

function inverse<K extends string>(table: Record<K, number>): ReadonlyMap<number, K> {
  // The cast restores the key type, which `Object.entries` widens to string.
  return new Map((Object.entries(table) as [K, number][]).map(([key, value]) => [value, key]));
}
