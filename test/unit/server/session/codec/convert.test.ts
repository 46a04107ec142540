import {
  fromWireEntity,
  fromWireReason,
  fromWireTrigger,
  toWireBindingPolicy,
  toWireEntity,
  toWireOutcome,
  toWireReason,
  toWireTrigger,
} from "#server/session/codec/convert.ts";
import type { ValidationOutcome } from "#server/session/outcome.ts";
import {
  BindingMode,
  InitiatingEntity,
  RevocationReason,
  RotationTrigger,
  ValidationOutcome as WireOutcome,
} from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { enumMembers, internalName } from "../../../../kit/clients/wire-enums.ts";

// A table with two names swapped still compiles and still round-trips, so each number is compared
// with its name in the contract.

describe("the contract's enum numbers", () => {
  it.each(enumMembers(RevocationReason))("have the reason %s", (member, number) => {
    const reason = fromWireReason(number);

    expect(reason).toBe(internalName(member));
    expect(reason === undefined ? undefined : toWireReason(reason)).toBe(number);
  });

  it.each(enumMembers(InitiatingEntity))("have the initiator %s", (member, number) => {
    const entity = fromWireEntity(number);

    expect(entity).toBe(internalName(member));
    expect(entity === undefined ? undefined : toWireEntity(entity)).toBe(number);
  });

  it.each(enumMembers(RotationTrigger).slice(1))("have the trigger %s", (member, number) => {
    const trigger = fromWireTrigger(number);

    expect(trigger).toBe(internalName(member));
    expect(trigger === undefined ? undefined : toWireTrigger(trigger)).toBe(number);
  });

  it.each(enumMembers(WireOutcome).slice(1))("have the outcome %s", (member, number) => {
    expect(toWireOutcome(internalName(member) as ValidationOutcome)).toBe(number);
  });

  it.each(enumMembers(BindingMode).slice(1))("have the binding mode %s", (member, number) => {
    const mode = internalName(member) as "off" | "warn" | "enforce";
    const other = mode === "off" ? "warn" : "off";
    const [others] = enumMembers(BindingMode).filter(([name]) => internalName(name) === other);

    for (const field of ["ipAddress", "userAgent", "deviceId"] as const) {
      const policy = {
        ipAddress: other,
        userAgent: other,
        deviceId: other,
        [field]: mode,
      } as const;
      const whole = { ipPrefixV4: 0, ipPrefixV6: 0 };
      const numbers = { ipAddress: others?.[1], userAgent: others?.[1], deviceId: others?.[1] };

      expect(toWireBindingPolicy(policy)).toEqual({ ...whole, ...numbers, [field]: number });
    }
  });

  it("convert to undefined if the contract does not define them", () => {
    expect([fromWireReason(10), fromWireEntity(5), fromWireTrigger(0)]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
  });
});
