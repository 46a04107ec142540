// A field that is added to the contract must neither change the meaning of an existing message
// literal nor stop it from compiling. The annotated literals below are checked by the compiler.

import { readFileSync } from "node:fs";

import {
  createFileRegistry,
  type DescField,
  type DescMessage,
  fromBinary,
  ScalarType,
} from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import * as contract from "@coatcheck/proto";
import { describe, expect, expectTypeOf, it } from "vitest";

import { renderContractTypes } from "../../../scripts/contract-types.js";

type Literal = Record<string, unknown>;

const DESCRIPTORS = readFileSync(new URL("../../../proto/descriptors.binpb", import.meta.url));
const MESSAGES = [...createFileRegistry(fromBinary(FileDescriptorSetSchema, DESCRIPTORS))]
  .filter((type) => type.kind === "message")
  .filter(({ typeName }) => typeName.startsWith("coatcheck."));

/** These would make a message differ from a released program's literal. */
const OMITTED_IF_UNSET = [
  ...["forHeader", "renewIn", "delegationKey", "wantsProof", "tokenProof", "wantsSignedSession"],
  ...["signedSession", "signedSessionKeysId", "signedSessionKeys", "storeTime", "partitionLags"],
];

describe("a message literal with missing fields", () => {
  it.each(MESSAGES.map((message) => [nameOf(message), message] as const))(
    "encodes a %s as if its missing fields had their defaults, at any depth",
    (name, message) => {
      const functions = Reflect.get(contract, name) as contract.MessageFns<object>;
      const literals = [{}, ...withOneFieldMissing(message)];

      function encode(literal: object): string {
        return Buffer.from(functions.encode(literal).finish()).toString("hex");
      }

      expect(literals.map(encode)).toEqual(
        literals.map((literal) => encode(functions.fromPartial(literal))),
      );
      expect(encode({})).toBe("");
      expect(functions.decode(new Uint8Array())).toEqual(functions.create());
      expect(Object.keys(functions.create()).sort()).toEqual(
        message.members
          .map(({ localName }) => localName)
          .filter((each) => !OMITTED_IF_UNSET.includes(each))
          .sort(),
      );
    },
  );

  it("survives a service's serializer, which fills in the default of a newer field", () => {
    const { requestSerialize, requestDeserialize } = contract.SessionServiceService.revokeSession;
    const firstVersion: contract.RevokeSessionRequest = {
      target: { $case: "sessionId", value: "id" },
      reason: 0,
      initiatingEntity: 0,
      reasonAdmin: "",
      reasonUser: "",
      propagation: 0,
      requestId: "",
    };

    const received = requestDeserialize(requestSerialize(firstVersion));

    expect(received).toEqual({ ...firstVersion, tenantId: "" });
    expectTypeOf(received.tenantId).toEqualTypeOf<string>();
  });

  it("still compiles, as does a server that lacks the newer methods", () => {
    type FirstVersion = Record<
      | "createSession"
      | "validateSession"
      | "batchValidateSessions"
      | "touchSessions"
      | "getSession"
      | "listSessions"
      | "updateSession"
      | "rotateSession"
      | "revokeSession"
      | "revokeSubjectSessions"
      | "revokeTenantSessions"
      | "recoverSession",
      () => void
    >;
    const response: contract.ListWatchersResponse = { watchers: [] };

    expectTypeOf<FirstVersion>().toExtend<contract.SessionServiceServer>();
    expectTypeOf<contract.SessionServiceServer["reportRefusals"]>().toBeFunction();
    expect(contract.ListWatchersResponse.encode(response).finish()).toHaveLength(0);
  });
});

describe("the generated types", () => {
  it("let a literal omit every field that a message did not have in its first version", () => {
    const known = { "coatcheck.v1.Revision": "partition", "coatcheck.v1.Range": "through" };

    const { source, original } = renderContractTypes(DESCRIPTORS, known);

    const code = source.replaceAll(/\/\*\*.*?\*\//gs, "").replaceAll(/\s+/g, " ");
    expect(code).toContain(
      "interface Revision extends Added<{ generation: bigint; sequence: bigint; }> { partition: number; }",
    );
    expect(code).toContain(
      "interface Range { fromExclusive?: Revision | undefined; through: Revision | undefined; }",
    );
    expect(original).toMatchObject({ ...known, "coatcheck.v1.AnyTenant": "tenantIds" });
  });
});

function nameOf({ typeName }: DescMessage): string {
  return typeName.split(".").slice(2).join("_");
}

/** Returns literals of a message that each omit exactly one field, at any nesting depth. */
function withOneFieldMissing(message: DescMessage): Literal[] {
  const full = complete(message);
  return message.fields.flatMap((field) => {
    const key = field.oneof?.localName ?? field.localName;
    const rest = Object.fromEntries(Object.entries(full).filter(([name]) => name !== key));
    const inner = field.message === undefined ? [] : withOneFieldMissing(field.message);
    return [rest, ...inner.map((value) => ({ ...rest, ...entryOf(field, value) }))];
  });
}

function complete({ fields }: DescMessage): Literal {
  return fields.reduce((all, field) => ({ ...all, ...entryOf(field, sampleOf(field)) }), {});
}

function entryOf({ oneof, localName, fieldKind }: DescField, value: unknown): Literal {
  if (oneof !== undefined) return { [oneof.localName]: { $case: localName, value } };
  if (fieldKind === "map") return { [localName]: new Map([["key", value]]) };
  return { [localName]: fieldKind === "list" ? [value] : value };
}

function sampleOf({ message, scalar = ScalarType.INT32 }: DescField): unknown {
  if (message !== undefined) return complete(message);
  if (scalar === ScalarType.STRING) return "text";
  if (scalar === ScalarType.BOOL) return true;
  if (scalar === ScalarType.BYTES) return Buffer.of(1);
  return ScalarType[scalar].endsWith("64") ? 1n : 1;
}
