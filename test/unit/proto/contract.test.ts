import { readFileSync } from "node:fs";
import { join } from "node:path";

import {
  createFileRegistry,
  type DescField,
  type DescMessage,
  fromBinary,
  ScalarType,
} from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import * as contract from "@coatcheck/proto";
import ts from "typescript";
import { describe, expect, it } from "vitest";

type Literal = Record<string, unknown>;

const DESCRIPTORS = readFileSync(new URL("../../../proto/descriptors.binpb", import.meta.url));
const MESSAGES = [...createFileRegistry(fromBinary(FileDescriptorSetSchema, DESCRIPTORS))]
  .filter((type) => type.kind === "message")
  .filter(({ typeName }) => typeName.startsWith("coatcheck."));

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
    },
  );

  it("survives a service's serializer, and is read with every field", () => {
    const { requestSerialize, requestDeserialize } = contract.SessionServiceService.createSession;

    const received = requestDeserialize(
      requestSerialize({ subject: "ada", lifetime: { idleTimeout: { seconds: 60n } } }),
    );

    expect(received).toMatchObject({ subject: "ada", tenantId: "", amr: [] });
    expect(received.lifetime).toStrictEqual({
      idleTimeout: { seconds: 60n, nanos: 0 },
      absoluteTimeout: undefined,
      notAfter: undefined,
      maxIdleTimeout: undefined,
    });
  });
});

describe("a decoded or created message", () => {
  it.each(MESSAGES.map((message) => [nameOf(message), message] as const))(
    "has every field of %s",
    (name, { members }) => {
      const functions = Reflect.get(contract, name) as contract.MessageFns<object>;

      const decoded = functions.decode(new Uint8Array());

      expect(Object.keys(decoded).sort()).toEqual(members.map(({ localName }) => localName).sort());
      expect(functions.create()).toStrictEqual(decoded);
    },
  );
});

describe("the generated types", () => {
  it.each([true, false])(
    "meet the expectations of contract-types.ts if exactOptionalPropertyTypes is %s",
    { timeout: 60_000 },
    (exactOptionalPropertyTypes) => {
      const path = join(import.meta.dirname, "contract-types.ts");
      const program = ts.createProgram([path], {
        strict: true,
        exactOptionalPropertyTypes,
        module: ts.ModuleKind.NodeNext,
        customConditions: ["@coatcheck/source"],
        lib: ["lib.es2025.d.ts"],
        types: ["node"],
      });

      const errors = program.getSemanticDiagnostics(program.getSourceFile(path));

      expect(ts.formatDiagnostics(errors, ts.createCompilerHost({}))).toBe("");
    },
  );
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
