import { z } from "zod";

import { parseBoolean } from "./values.ts";
import { isNull, type YamlValue } from "./yaml-tree.ts";

/*
 * Makes the input of a schema from YAML. YAML guesses a type from the look of a value, so the
 * tenant `007` becomes the number 7. Here the schema decides: a setting that takes a string gets
 * the text as it is written. A value that does not fit is passed on for the schema to refuse.
 */

type Schema = z.core.$ZodType | undefined;

const WHOLE_NUMBER = /^(?:\d+|\d{1,3}(?:_\d{3})+)$/;

/** Converts a document. A top-level key among `templates` is dropped, unless the schema has it. */
export function toInput(root: YamlValue, schema: Schema, templates: ReadonlySet<string>): unknown {
  if (root.kind !== "map") return convert(root, schema);
  const sections = [...root.entries].flatMap(([key, value]): [string, unknown][] => {
    const field = fieldOf(schema, key);
    if (field === undefined && templates.has(key)) return [];
    const isOmitted = isNull(value) && field instanceof z.ZodOptional && isCollection(field);
    return [[key, isOmitted ? undefined : convert(untilFirstInvalid(value, field), field)]];
  });
  return Object.fromEntries(sections);
}

/** Returns the keys that the schema allows in the map at `path`. */
export function keysAt(schema: Schema, [key, ...rest]: readonly PropertyKey[]): readonly string[] {
  const inner = unwrap(schema);
  if (key === undefined) return inner instanceof z.ZodObject ? Object.keys(inner.shape) : [];
  return keysAt(inner instanceof z.ZodArray ? inner.element : fieldOf(inner, String(key)), rest);
}

/** Truncates a section after its first invalid entry, so that zod does not collect every error. */
function untilFirstInvalid(node: YamlValue, schema: Schema): YamlValue {
  const inner = unwrap(schema);
  function isInvalid(entry: YamlValue, entrySchema: z.core.$ZodType): boolean {
    return !z.safeParse(entrySchema, convert(entry, entrySchema)).success;
  }
  if (node.kind === "list" && inner instanceof z.ZodArray) {
    const at = node.items.findIndex((item) => isInvalid(item, inner.element));
    return at < 0 ? node : { ...node, items: node.items.slice(0, at + 1) };
  }
  if (node.kind === "map" && inner instanceof z.ZodRecord) {
    const invalidEntry = [...node.entries].find(([, value]) => isInvalid(value, inner.valueType));
    return invalidEntry === undefined ? node : { ...node, entries: new Map([invalidEntry]) };
  }
  return node;
}

function convert(node: YamlValue, schema: Schema): unknown {
  const inner = unwrap(schema);
  if (node.kind === "map") {
    const entries = [...node.entries];
    const isExpected = inner instanceof z.ZodObject || inner instanceof z.ZodRecord;
    return Object.fromEntries(
      (isExpected ? entries : []).map(([key, value]) => [key, convert(value, fieldOf(inner, key))]),
    );
  }
  if (node.kind === "list") {
    const options = inner instanceof z.ZodUnion ? inner.options : [inner];
    const list = options.find((option) => option instanceof z.ZodArray);
    return list === undefined ? [] : node.items.map((item) => convert(item, list.element));
  }
  return node.value === null ? emptyOf(schema) : scalarOf(node, inner);
}

function scalarOf({ value, text }: YamlValue & { kind: "scalar" }, schema: Schema): unknown {
  if (schema instanceof z.ZodString) return text;
  if (schema instanceof z.ZodEnum) return text.toLowerCase();
  if (schema instanceof z.ZodBoolean) return parseBoolean(text) ?? value;
  if (schema instanceof z.ZodNumber && typeof value === "string" && WHOLE_NUMBER.test(value)) {
    return Number(value.replaceAll("_", ""));
  }
  return value;
}

/**
 * A section that holds only comments takes its default, or is empty. An optional list is empty
 * rather than absent, because leaving out a list of what is allowed would allow everything.
 */
function emptyOf(schema: Schema): unknown {
  if (!isCollection(schema)) return null;
  if (schema instanceof z.ZodDefault || schema instanceof z.ZodPrefault) return undefined;
  return unwrap(schema) instanceof z.ZodArray ? [] : {};
}

function isCollection(schema: Schema): boolean {
  const inner = unwrap(schema);
  return [z.ZodObject, z.ZodRecord, z.ZodArray].some((kind) => inner instanceof kind);
}

function fieldOf(schema: Schema, key: string): Schema {
  if (schema instanceof z.ZodRecord) return schema.valueType;
  if (!(schema instanceof z.ZodObject)) return undefined;
  const shape: Readonly<Record<string, Schema>> = schema.shape;
  return Object.hasOwn(shape, key) ? shape[key] : undefined;
}

/** The schema that first sees a value, without defaults and transforms. */
function unwrap(schema: Schema): Schema {
  if (schema instanceof z.ZodPipe) return unwrap(schema.in);
  const isWrapper =
    schema instanceof z.ZodOptional ||
    schema instanceof z.ZodDefault ||
    schema instanceof z.ZodPrefault;
  return isWrapper ? unwrap(schema.unwrap()) : schema;
}
