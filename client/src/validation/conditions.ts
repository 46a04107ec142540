import { isSameAddress } from "@coatcheck/proto/internal/ip-address";

import { storableAddress, storableUserAgent } from "../base/device-limits.ts";
import type { BindingField, BindingMode, ValidationOutcome } from "../base/session.ts";
import type { SessionSnapshot } from "../cache/entry-table.ts";
import type { PresentedBinding } from "./validate-options.ts";

/** The conditions of a call with every default filled in. */
export interface ResolvedConditions {
  readonly audienceClientIds: readonly string[];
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
  const binding = compareBinding(snapshot, conditions.binding);
  const { mismatches } = binding;
  if (mismatches.length > 0) return { kind: "refused", outcome: "binding-mismatch", mismatches };
  if (lacksLogin) return ANONYMOUS;
  const hasMethods = conditions.requiredAmr.every((method) => session.amr.includes(method));
  if (session.aal < conditions.minAal || !hasMethods) {
    return { kind: "refused", outcome: "insufficient-aal" };
  }
  if (!isRecent(snapshot.authenticationAgeMs, conditions.maxAuthAgeMs, ageMs)) {
    return { kind: "refused", outcome: "authentication-too-old" };
  }
  return { kind: "met", bindingWarnings: binding.warnings };
}

function isRecent(
  authenticationAgeMs: number | undefined,
  maxAuthAgeMs: number | undefined,
  ageMs: number,
): boolean {
  if (maxAuthAgeMs === undefined) return true;
  return authenticationAgeMs !== undefined && authenticationAgeMs + ageMs <= maxAuthAgeMs;
}

function compareBinding(
  { session }: SessionSnapshot,
  presented: ResolvedConditions["binding"],
): { readonly mismatches: readonly BindingField[]; readonly warnings: readonly BindingField[] } {
  const { bindingPolicy, device } = session;
  const isOff =
    bindingPolicy.ipAddress === "off" &&
    bindingPolicy.userAgent === "off" &&
    bindingPolicy.deviceId === "off";
  if (presented === undefined || isOff) return { mismatches: NO_FIELDS, warnings: NO_FIELDS };
  const fields: readonly (readonly [BindingField, BindingMode, () => boolean])[] = [
    [
      "ip_address",
      bindingPolicy.ipAddress,
      () => isSameClientAddress(storableAddress(presented.ipAddress ?? ""), session),
    ],
    [
      "user_agent",
      bindingPolicy.userAgent,
      () => isSameString(storableUserAgent(presented.userAgent ?? ""), device.userAgent),
    ],
    ["device_id", bindingPolicy.deviceId, () => isSameString(presented.deviceId ?? "", device.id)],
  ];
  const differing = fields.filter(([, mode, isSame]) => mode !== "off" && !isSame());
  return {
    mismatches: differing.filter(([, mode]) => mode === "enforce").map(([field]) => field),
    warnings: differing.map(([field]) => field),
  };
}

/** Compares two strings. A value that the request did not present never matches (S-11). */
function isSameString(input: string, stored: string): boolean {
  return input !== "" && input === stored;
}

function isSameClientAddress(
  input: string,
  { bindingPolicy, device }: SessionSnapshot["session"],
): boolean {
  const prefixes = { v4: bindingPolicy.ipPrefixV4, v6: bindingPolicy.ipPrefixV6 };
  return input !== "" && isSameAddress(input, device.ipAddress, prefixes);
}
