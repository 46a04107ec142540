import {
  type AddressPrefixes,
  isSameAddress,
  WHOLE_ADDRESS,
} from "@coatcheck/proto/internal/ip-address";

import type { ValidationOutcome } from "../outcome.ts";
import type { BindingMode } from "../policy.ts";

/*
 * Implements the two optional checks of a validation: that the token comes from the device it was
 * issued to (binding), and that the authentication was strong and recent enough (requirements).
 *
 * Every condition must hold, and a missing value fails its condition (S-11). An enforced field that
 * the request omits is a mismatch even if the session lacks it too, and an authentication without a
 * timestamp is never recent. In other systems, combining conditions with OR or skipping missing
 * values has allowed step-up authentication to be bypassed (CVE-2026-42349).
 *
 * The memory store uses these functions, and Redis uses `lua/lib/checks.lua`.
 * `test/store/contract/rules/checks.ts` runs the same cases against both. Both stores and the RPC layer
 * use the types.
 */

/**
 * The authentication data that requirements are checked against. It is set at creation or rotation.
 */
export interface StoredAuthentication {
  /** The authenticator assurance level, or 0 if the login service did not state one. */
  readonly aal: number;
  readonly amr: readonly string[];
  readonly authenticatedAtMs: number | undefined;
}

/**
 * The authentication data in a command. It has an age instead of a timestamp, because the store has
 * its own clock.
 */
export interface StatedAuthentication {
  /** The authenticator assurance level, or 0 if the login service did not state one. */
  readonly aal: number;
  readonly amr: readonly string[];
  /**
   * The non-negative time since the authentication, in ms, or undefined if it was not stated. A
   * rotation without it keeps the previous authentication time.
   */
  readonly authenticationAgeMs: number | undefined;
}

/**
 * Converts the authentication age to a timestamp on the store's clock. For a rotation, `before` is
 * the session's previous authentication data.
 */
export function toStoredAuthentication(
  { aal, amr, authenticationAgeMs }: StatedAuthentication,
  nowMs: number,
  before?: StoredAuthentication,
): StoredAuthentication {
  const authenticatedAtMs =
    authenticationAgeMs === undefined
      ? before?.authenticatedAtMs
      : Math.max(0, nowMs - authenticationAgeMs);
  return { aal, amr, authenticatedAtMs };
}

/** The device a token was presented from. A field that is enforced and empty is a mismatch. */
export interface PresentedDevice {
  readonly ipAddress: string;
  readonly userAgent: string;
  readonly deviceId: string;
}

/**
 * The authentication requirements of a request. All must hold, and a missing value fails its
 * requirement (S-11).
 */
export interface AuthenticationRequirements {
  readonly minAal: number;
  readonly maxAuthAgeMs: number | undefined;
  readonly requiredAmr: readonly string[];
}

/** A device field that a binding can compare. */
export type BindingField = "ip_address" | "user_agent" | "device_id";

/** The device stored in the session, and the binding mode of each field. */
export interface BindingRules {
  readonly device: { readonly id: string; readonly ipAddress: string; readonly userAgent: string };
  readonly modes: {
    readonly ipAddress: BindingMode;
    readonly userAgent: BindingMode;
    readonly deviceId: BindingMode;
  };
  /** The prefix lengths for comparing IP addresses. If undefined, whole addresses are compared. */
  readonly prefixes?: AddressPrefixes | undefined;
}

/**
 * The result of a binding check: whether an enforced field differs, and which fields in `warn` mode
 * differ.
 */
interface BindingVerdict {
  readonly mismatch: boolean;
  readonly warnings: readonly BindingField[];
}

/**
 * Compares the device that presented a token with the session's device. If the request includes no
 * binding, the check is skipped, and the caller is responsible for comparing the returned session
 * itself.
 */
export function evaluateBinding(
  presented: PresentedDevice | undefined,
  { device, modes, prefixes = WHOLE_ADDRESS }: BindingRules,
): BindingVerdict {
  if (presented === undefined) {
    return { mismatch: false, warnings: [] };
  }
  const fields: readonly (readonly [BindingField, BindingMode, boolean])[] = [
    [
      "ip_address",
      modes.ipAddress,
      presented.ipAddress !== "" && isSameAddress(presented.ipAddress, device.ipAddress, prefixes),
    ],
    ["user_agent", modes.userAgent, isSame(presented.userAgent, device.userAgent)],
    ["device_id", modes.deviceId, isSame(presented.deviceId, device.id)],
  ];
  const differing = fields.filter(([, , same]) => !same);
  return {
    mismatch: differing.some(([, mode]) => mode === "enforce"),
    warnings: differing.filter(([, mode]) => mode === "warn").map(([field]) => field),
  };
}

/**
 * Returns the outcome for the first unmet requirement, or undefined if all are met. The level and
 * methods are checked before the age, so that the user is asked to step up instead of just
 * repeating the same login.
 */
export function evaluateRequirements(
  requirements: AuthenticationRequirements | undefined,
  data: StoredAuthentication,
  nowMs: number,
): Extract<ValidationOutcome, "insufficient-aal" | "authentication-too-old"> | undefined {
  if (requirements === undefined) {
    return undefined;
  }
  const strongEnough =
    data.aal >= requirements.minAal &&
    requirements.requiredAmr.every((method) => data.amr.includes(method));
  if (!strongEnough) {
    return "insufficient-aal";
  }
  if (requirements.maxAuthAgeMs === undefined) {
    return undefined;
  }
  const recentEnough =
    data.authenticatedAtMs !== undefined &&
    nowMs - data.authenticatedAtMs <= requirements.maxAuthAgeMs;
  return recentEnough ? undefined : "authentication-too-old";
}

function isSame(presented: string, known: string): boolean {
  return presented !== "" && presented === known;
}
