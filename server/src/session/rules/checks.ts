import type { ValidationOutcome } from "../outcome.js";
import type { BindingMode } from "../policy.js";
import { type AddressPrefixes, isSameAddress, WHOLE_ADDRESS } from "./address.js";

/*
 * Checks the two things that a request may ask beyond a live session: that the
 * token comes from the device it was given to, and that the subject's
 * authentication was strong and recent enough.
 *
 * Both are a pure AND. A fact that is not known does not hold, on either side:
 * an enforced field that was not presented is a mismatch even where the session
 * does not know it either, and an authentication without an instant is never
 * recent (S-11). Checks that were combined with OR, or that skipped what was
 * missing, are how other systems let a step-up be bypassed (CVE-2026-42349).
 *
 * The memory store runs the functions; both stores and the RPC layer use the types.
 * In Redis `lua/lib/checks.lua` checks, and `test/contract/rules/checks.ts` holds
 * both to the same rows.
 */

/** The facts of a session that requirements are compared with; fixed at creation or rotation. */
export interface CheckedFacts {
  /** 0: not stated. */
  readonly aal: number;
  readonly amr: readonly string[];
  readonly authenticatedAtMs: number | undefined;
}

/** The same facts as a command states them: a store has a time of its own. */
export interface StatedFacts {
  /** 0: not stated. */
  readonly aal: number;
  readonly amr: readonly string[];
  /**
   * The time since the authentication, in ms, at least 0; undefined: not stated. A rotation that
   * does not state it leaves it as it was.
   */
  readonly authenticationAgeMs: number | undefined;
}

/** Dates stated facts by the store's time; `before` are those that a rotation raises. */
export function dateFacts(
  { aal, amr, authenticationAgeMs }: StatedFacts,
  nowMs: number,
  before?: CheckedFacts,
): CheckedFacts {
  const authenticatedAtMs =
    authenticationAgeMs === undefined
      ? before?.authenticatedAtMs
      : Math.max(0, nowMs - authenticationAgeMs);
  return { aal, amr, authenticatedAtMs };
}

/** The device a token was presented from. A field that is enforced and empty is a mismatch. */
export interface BindingPresented {
  readonly ipAddress: string;
  readonly userAgent: string;
  readonly deviceId: string;
}

/** The requirements of a request: a pure AND; a fact that is not known does not hold (S-11). */
export interface RequestedRequirements {
  readonly minAal: number;
  readonly maxAuthAgeMs: number | undefined;
  readonly requiredAmr: readonly string[];
}

/** A field of the binding. */
export type BindingField = "ip_address" | "user_agent" | "device_id";

/** The session's device as it is known, and the strictness of comparing each field. */
export interface BindingRules {
  readonly device: { readonly id: string; readonly ipAddress: string; readonly userAgent: string };
  readonly modes: {
    readonly ipAddress: BindingMode;
    readonly userAgent: BindingMode;
    readonly deviceId: BindingMode;
  };
  /** The bits of an address that are compared; undefined: all. */
  readonly prefixes?: AddressPrefixes | undefined;
}

/** The outcome of comparing a binding: a refusal, and the fields that only deserve a warning. */
interface BindingVerdict {
  readonly mismatch: boolean;
  readonly warnings: readonly BindingField[];
}

/**
 * Compares the device a token was presented from with the session's. A request that
 * presents no binding at all is not compared: its sender then evaluates the facts.
 */
export function evaluateBinding(
  presented: BindingPresented | undefined,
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
 * Returns the outcome of requirements that do not hold, undefined where all do. Level
 * and methods come before age, so that a step-up is asked for before a repetition.
 */
export function evaluateRequirements(
  asked: RequestedRequirements | undefined,
  facts: CheckedFacts,
  nowMs: number,
): Extract<ValidationOutcome, "insufficient-aal" | "authentication-too-old"> | undefined {
  if (asked === undefined) {
    return undefined;
  }
  const strongEnough =
    facts.aal >= asked.minAal && asked.requiredAmr.every((method) => facts.amr.includes(method));
  if (!strongEnough) {
    return "insufficient-aal";
  }
  if (asked.maxAuthAgeMs === undefined) {
    return undefined;
  }
  const recentEnough =
    facts.authenticatedAtMs !== undefined && nowMs - facts.authenticatedAtMs <= asked.maxAuthAgeMs;
  return recentEnough ? undefined : "authentication-too-old";
}

function isSame(presented: string, known: string): boolean {
  return presented !== "" && presented === known;
}
