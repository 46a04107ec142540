import { readFileSync } from "node:fs";
import { join } from "node:path";

import {
  createFileRegistry,
  type DescEnum,
  type DescField,
  type DescMessage,
  type DescService,
  fromBinary,
  ScalarType,
} from "@bufbuild/protobuf";
import { nestedTypes } from "@bufbuild/protobuf/reflect";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";

import { leadingComment } from "./contract-types.ts";
import { DESCRIPTORS } from "./contract.ts";
import { code, prose, table } from "./markdown.ts";
import { ROOT } from "./run-tool.ts";

type Declaration = DescService | DescMessage | DescEnum;

const PACKAGE = "coatcheck.v1.";
const SECTIONS = { service: "Services", message: "Messages", enum: "Enums" };

/** Renders the contract's services, messages and enums with their comments. */
export function grpcReference(): string {
  const set = fromBinary(FileDescriptorSetSchema, readFileSync(join(ROOT, DESCRIPTORS)));
  const types = [...createFileRegistry(set).files]
    .flatMap((file) => [...nestedTypes(file)])
    .filter((type): type is Declaration => type.typeName.startsWith(PACKAGE))
    .sort((a, b) => (a.typeName < b.typeName ? -1 : 1));
  return Object.entries(SECTIONS)
    .flatMap(([kind, title]) => [
      `## ${title}`,
      ...types
        .filter((type) => type.kind === kind)
        .flatMap((type) => [`### ${nameOf(type)}`, commentOf(type), membersOf(type)]),
    ])
    .join("\n\n");
}

function membersOf(type: Declaration): string {
  function comment(index: number): string {
    return commentOf(type, index).replaceAll("\n", " ");
  }
  if (type.kind === "enum") {
    return table(
      ["Value", "Description"],
      type.values.map(({ name }, index) => [code(name), comment(index)]),
    );
  }
  if (type.kind === "service") {
    return table(
      ["Method", "Request and response", "Description"],
      type.methods.map(({ name, input, output, proto }, index) => [
        code(name),
        `${linkTo(input)}, ${proto.serverStreaming ? "stream of " : ""}${linkTo(output)}`,
        comment(index),
      ]),
    );
  }
  if (type.fields.length === 0) return "This message has no fields.";
  return table(
    ["Field", "Type", "Description"],
    type.fields.map((field, index) => [code(field.name), typeOf(field), comment(index)]),
  );
}

function typeOf(field: DescField): string {
  const type =
    field.scalar === undefined
      ? linkTo(field.message ?? field.enum)
      : ScalarType[field.scalar].toLowerCase();
  if (field.fieldKind === "list") return `repeated ${type}`;
  if (field.fieldKind === "map")
    return `map from ${ScalarType[field.mapKey].toLowerCase()} to ${type}`;
  if (field.oneof !== undefined) return `${type}, in oneof ${code(field.oneof.name)}`;
  return `${field.proto.proto3Optional ? "optional " : ""}${type}`;
}

function nameOf({ typeName }: Declaration): string {
  return typeName.slice(PACKAGE.length);
}

function linkTo(type: Declaration): string {
  if (!type.typeName.startsWith(PACKAGE)) return code(type.typeName);
  return `[${nameOf(type)}](#${nameOf(type).toLowerCase().replaceAll(".", "")})`;
}

function commentOf(type: Declaration, member?: number): string {
  return prose(leadingComment(type, member).replaceAll(/^ /gm, "").trim());
}
