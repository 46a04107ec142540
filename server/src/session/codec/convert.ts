import type {
  BindingPolicy,
  Duration,
  Revision as WireRevision,
  SessionEnd as WireSessionEnd,
  Timestamp,
} from "@coatcheck/proto";
import {
  BindingMode as WireBindingMode,
  InitiatingEntity as WireEntity,
  RevocationReason as WireReason,
  RotationTrigger as WireTrigger,
  ValidationOutcome as WireOutcome,
} from "@coatcheck/proto/internal/enums";

import type {
  InitiatingEntity,
  RevocationReason,
  RotationTrigger,
  SessionEnd,
  ValidationOutcome,
} from "../outcome.ts";
import type { BindingMode, SessionPolicy } from "../policy.ts";
import type { Revision } from "../revision.ts";

const OUTCOMES: Readonly<Record<ValidationOutcome, WireOutcome>> = {
  valid: WireOutcome.VALID,
  malformed: WireOutcome.MALFORMED,
  "not-found": WireOutcome.NOT_FOUND,
  "expired-idle": WireOutcome.EXPIRED_IDLE,
  "expired-absolute": WireOutcome.EXPIRED_ABSOLUTE,
  revoked: WireOutcome.REVOKED,
  rotated: WireOutcome.ROTATED,
  "binding-mismatch": WireOutcome.BINDING_MISMATCH,
  "insufficient-aal": WireOutcome.INSUFFICIENT_AAL,
  "authentication-too-old": WireOutcome.AUTHENTICATION_TOO_OLD,
};

const REASONS: Readonly<Record<RevocationReason, WireReason>> = {
  unspecified: WireReason.UNSPECIFIED,
  "user-logout": WireReason.USER_LOGOUT,
  admin: WireReason.ADMIN,
  "credential-change": WireReason.CREDENTIAL_CHANGE,
  "account-disabled": WireReason.ACCOUNT_DISABLED,
  "limit-exceeded": WireReason.LIMIT_EXCEEDED,
  "token-reuse": WireReason.TOKEN_REUSE,
  "security-policy": WireReason.SECURITY_POLICY,
  "client-disconnect": WireReason.CLIENT_DISCONNECT,
  replaced: WireReason.REPLACED,
};

const ENTITIES: Readonly<Record<InitiatingEntity, WireEntity>> = {
  unspecified: WireEntity.UNSPECIFIED,
  admin: WireEntity.ADMIN,
  user: WireEntity.USER,
  policy: WireEntity.POLICY,
  system: WireEntity.SYSTEM,
};

const TRIGGERS: Readonly<Record<RotationTrigger, WireTrigger>> = {
  periodic: WireTrigger.PERIODIC,
  login: WireTrigger.LOGIN,
  reauthentication: WireTrigger.REAUTHENTICATION,
  "privilege-change": WireTrigger.PRIVILEGE_CHANGE,
  "credential-change": WireTrigger.CREDENTIAL_CHANGE,
};

const BINDING_MODES: Readonly<Record<BindingMode, WireBindingMode>> = {
  off: WireBindingMode.OFF,
  warn: WireBindingMode.WARN,
  enforce: WireBindingMode.ENFORCE,
};

const OUTCOMES_BY_NUMBER = byNumber(OUTCOMES);
const REASONS_BY_NUMBER = byNumber(REASONS);
const ENTITIES_BY_NUMBER = byNumber(ENTITIES);
const TRIGGERS_BY_NUMBER = byNumber(TRIGGERS);

/** Converts a validation outcome to its protobuf enum value. */
export function toWireOutcome(outcome: ValidationOutcome): WireOutcome {
  return OUTCOMES[outcome];
}

/** Converts a protobuf validation outcome. Returns undefined if this version does not know it. */
export function fromWireOutcome(outcome: WireOutcome): ValidationOutcome | undefined {
  return OUTCOMES_BY_NUMBER.get(outcome);
}

/** Converts a revocation reason to its protobuf enum value. */
export function toWireReason(reason: RevocationReason): WireReason {
  return REASONS[reason];
}

/** Converts an initiating entity to its protobuf enum value. */
export function toWireEntity(entity: InitiatingEntity): WireEntity {
  return ENTITIES[entity];
}

/** Converts a rotation trigger to its protobuf enum value. */
export function toWireTrigger(trigger: RotationTrigger): WireTrigger {
  return TRIGGERS[trigger];
}

/** Converts a protobuf revocation reason. Returns undefined for an unknown value. */
export function fromWireReason(reason: number): RevocationReason | undefined {
  return REASONS_BY_NUMBER.get(reason);
}

/** Converts a protobuf initiating entity. Returns undefined for an unknown value. */
export function fromWireEntity(entity: number): InitiatingEntity | undefined {
  return ENTITIES_BY_NUMBER.get(entity);
}

/**
 * Converts a protobuf rotation trigger. Returns undefined for UNSPECIFIED and for unknown values.
 */
export function fromWireTrigger(trigger: number): RotationTrigger | undefined {
  return TRIGGERS_BY_NUMBER.get(trigger);
}

/** Converts a policy's device binding settings to their protobuf message. */
export function toWireBindingPolicy(binding: SessionPolicy["binding"]): BindingPolicy {
  return {
    ipAddress: BINDING_MODES[binding.ipAddress],
    userAgent: BINDING_MODES[binding.userAgent],
    deviceId: BINDING_MODES[binding.deviceId],
    ipPrefixV4: binding.ipPrefixV4 ?? 0,
    ipPrefixV6: binding.ipPrefixV6 ?? 0,
  };
}

/** Converts a revision to its protobuf message. */
export function toWireRevision(revision: Revision): WireRevision {
  return {
    partition: revision.partition,
    generation: BigInt(revision.generation),
    sequence: BigInt(revision.sequence),
  };
}

/** Converts a protobuf revision. The caller must have checked that its numbers are below 2^53. */
export function fromWireRevision(revision: WireRevision): Revision {
  return {
    partition: revision.partition,
    generation: Number(revision.generation),
    sequence: Number(revision.sequence),
  };
}

/** Converts the time and cause of a session's end to their protobuf message. */
export function toWireEnd(end: SessionEnd): WireSessionEnd {
  return {
    reason: toWireReason(end.reason),
    at: millisToTimestamp(end.atMs),
    initiatingEntity: toWireEntity(end.initiatingEntity),
    reasonUser: end.reasonUser,
  };
}

/** Converts a non-negative integer of milliseconds to a protobuf `Duration`. */
export function millisToDuration(durationMs: number): Duration {
  const { seconds, nanos } = splitMillis(durationMs);
  return { seconds: BigInt(seconds), nanos };
}

/** Converts an integer of milliseconds since the Unix epoch to a protobuf `Timestamp`. */
export function millisToTimestamp(atMs: number): Timestamp {
  const { seconds, nanos } = splitMillis(atMs);
  return { seconds: BigInt(seconds), nanos };
}

/** Converts a valid, non-negative duration or timestamp to milliseconds, rounded down. */
export function floorMillis(value: Duration | Timestamp): number {
  return Number(value.seconds) * 1000 + Math.floor(value.nanos / 1_000_000);
}

/** Converts a valid, non-negative duration or timestamp to milliseconds, rounded up. */
export function ceilMillis(value: Duration | Timestamp): number {
  return Number(value.seconds) * 1000 + Math.ceil(value.nanos / 1_000_000);
}

/** Splits whole, non-negative milliseconds into seconds and the nanoseconds that remain. */
export function splitMillis(millis: number): { seconds: number; nanos: number } {
  const seconds = Math.floor(millis / 1000);
  return { seconds, nanos: (millis - seconds * 1000) * 1_000_000 };
}

function byNumber<Name extends string>(
  numbers: Readonly<Record<Name, number>>,
): ReadonlyMap<number, Name> {
  const names = Object.keys(numbers) as Name[];
  return new Map(names.map((name) => [numbers[name], name]));
}
