import {
  ENTITIES,
  fromBindingMode,
  fromEntity,
  fromOutcome,
  fromPropagation,
  fromReason,
  fromState,
  fromTrigger,
  PROPAGATIONS,
  REASONS,
  TRIGGERS,
} from "#client/transport/wire-enums.ts";
import {
  BindingMode,
  InitiatingEntity,
  Propagation,
  RevocationReason,
  RotationTrigger,
  SessionState,
  ValidationOutcome,
} from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { enumMembers, internalName } from "../../../kit/clients/wire-enums.ts";

// Compares the SDK's enum tables with the protobuf enums.

const SENT = { RevocationReason, InitiatingEntity, RotationTrigger, Propagation };
const TABLES = {
  RevocationReason: REASONS,
  InitiatingEntity: ENTITIES,
  RotationTrigger: TRIGGERS,
  Propagation: PROPAGATIONS,
};
/** The number of leading members to skip, for enums whose UNSPECIFIED is never sent. */
const UNSENT: Readonly<Record<string, number>> = { RotationTrigger: 1, Propagation: 1 };

describe("the enum values that the SDK sends", () => {
  it.each(Object.keys(SENT) as (keyof typeof SENT)[])("match %s", (name) => {
    const members = enumMembers(SENT[name]).slice(UNSENT[name] ?? 0);

    expect(TABLES[name]).toEqual(
      Object.fromEntries(members.map(([member, number]) => [internalName(member), number])),
    );
  });
});

describe("the enum values that the SDK reads", () => {
  it.each([
    ["ValidationOutcome", ValidationOutcome, fromOutcome],
    ["RevocationReason", RevocationReason, fromReason],
    ["InitiatingEntity", InitiatingEntity, fromEntity],
    ["RotationTrigger", RotationTrigger, fromTrigger],
    ["Propagation", Propagation, fromPropagation],
    ["SessionState", SessionState, fromState],
    ["BindingMode", BindingMode, fromBindingMode],
  ] as const)("have the names of %s", (_name, members, read) => {
    const known = enumMembers(members).slice(1);

    expect(known.map(([, number]) => (read as (value: number) => unknown)(number))).toEqual(
      known.map(([member]) => internalName(member)),
    );
  });
});
