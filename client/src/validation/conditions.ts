import { isSameAddress } from "@coatcheck/proto/internal/ip-address";

import { storableAddress, storableUserAgent } from "../base/device-limits.ts";
import type { BindingField, BindingMode, Session, ValidationOutcome } from "../base/session.ts";
import type { SessionSnapshot } from "../cache/entry-table.ts";
import type { PresentedBinding } from "./validate-options.ts";

/** The conditions of a call with every default filled in. */
export interface ResolvedConditions {
  readonly audienceClientIds: readonly string[];
  /** Undefined if the binding is not checked. */
  readonly binding: PresentedBinding | undefined;
  readonly minAal: number;
  readonly maxAuthAgeMs: number | undefined;
  readonly requiredAmr: readonly string[];
}

/** The checks that one call asks for. */
interface CallChecks {
  readonly allowsAnonymous: boolean;
  readonly conditions: ResolvedConditions | undefined;
}

export type ConditionVerdict =
  | { readonly kind: "met"; readonly bindingWarnings: readonly BindingField[] }
  | {
      readonly kind: "refused";
      readonly outcome: Exclude<ValidationOutcome, "valid"> | "anonymous";
      /** The enforced fields that differ, if the outcome is `binding-mismatch`. */
      readonly mismatches?: readonly BindingField[];
    };

const NO_FIELDS: readonly BindingField[] = [];
const MET: ConditionVerdict = { kind: "met", bindingWarnings: NO_FIELDS };
const ANONYMOUS: ConditionVerdict = { kind: "refused", outcome: "anonymous" };

/**
 * Checks a session in the same order as the authority: audience, binding, assurance level,
 * authentication age. All conditions must hold, and unknown data fails its condition (S-11).
 * A guest is refused before the assurance level is checked, because it needs a login, not a step-up.
 * `ageMs` is the time since the session was fetched, and is added to the authentication's age.
 */
export function checkConditions(
  snapshot: SessionSnapshot,
  { allowsAnonymous, conditions }: CallChecks,
  ageMs: number,
): ConditionVerdict {
  const { session } = snapshot;
  const lacksLogin = session.subject === "" && !allowsAnonymous;
  if (conditions === undefined) return lacksLogin ? ANONYMOUS : MET;
  const { audienceClientIds } = conditions;
  if (audienceClientIds.length > 0 && !audienceClientIds.includes(session.clientId)) {
    return { kind: "refused", outcome: "not-found" };
  }
  const { binding } = conditions;
  const mismatches = differingFields(session, binding, "enforce");
  if (mismatches.length > 0) return { kind: "refused", outcome: "binding-mismatch", mismatches };
  if (lacksLogin) return ANONYMOUS;
  if (session.aal < conditions.minAal || !hasMethods(session, conditions.requiredAmr)) {
    return { kind: "refused", outcome: "insufficient-aal" };
  }
  if (!isRecent(snapshot.authenticationAgeMs, conditions.maxAuthAgeMs, ageMs)) {
    return { kind: "refused", outcome: "authentication-too-old" };
  }
  const bindingWarnings = differingFields(session, binding, "warn");
  return bindingWarnings.length === 0 ? MET : { kind: "met", bindingWarnings };
}

function hasMethods({ amr }: Session, required: readonly string[]): boolean {
  for (const method of required) if (!amr.includes(method)) return false;
  return true;
}

function isRecent(
  authenticationAgeMs: number | undefined,
  maxAuthAgeMs: number | undefined,
  ageMs: number,
): boolean {
  if (maxAuthAgeMs === undefined) return true;
  return authenticationAgeMs !== undefined && authenticationAgeMs + ageMs <= maxAuthAgeMs;
}

/** Lists the fields in this mode that differ. If none does, it allocates nothing for a cache hit. */
function differingFields(
  session: Session,
  presented: PresentedBinding | undefined,
  mode: BindingMode,
): readonly BindingField[] {
  let fields = NO_FIELDS;
  if (presented === undefined) return fields;
  const { bindingPolicy: policy, device } = session;
  const { ipAddress, userAgent, deviceId } = presented;
  if (policy.ipAddress === mode && !isSameClientAddress(storableAddress(ipAddress ?? ""), session))
    fields = [...fields, "ip_address"];
  if (
    policy.userAgent === mode &&
    !isSameString(storableUserAgent(userAgent ?? ""), device.userAgent)
  )
    fields = [...fields, "user_agent"];
  if (policy.deviceId === mode && !isSameString(deviceId ?? "", device.id))
    fields = [...fields, "device_id"];
  return fields;
}

/** Compares two strings. A value that the request did not present never matches (S-11). */
function isSameString(input: string, stored: string): boolean {
  return input !== "" && input === stored;
}

function isSameClientAddress(input: string, { bindingPolicy, device }: Session): boolean {
  const prefixes = { v4: bindingPolicy.ipPrefixV4, v6: bindingPolicy.ipPrefixV6 };
  return input !== "" && isSameAddress(input, device.ipAddress, prefixes);
}
