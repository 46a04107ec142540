import type { z } from "zod";

import { YamlError } from "./parse-yaml.ts";
import { type ConfigurationFile, fileSchema } from "./schema.ts";
import { quoteValue } from "./values.ts";
import { keysAt, toInput } from "./yaml-input.ts";
import { formatPath, lineAt, readYamlTree, SECRET_KEY, type YamlValue } from "./yaml-tree.ts";

/** An invalid configuration file. The message is safe to show to the operator. */
export class ConfigurationFileError extends Error {
  override readonly name = "ConfigurationFileError";
}

/** The maximum file size. It is far more than 10,000 tenants need. */
export const FILE_BYTES_MAX = 4 * 1024 * 1024;

/** The maximum number of unknown keys that one error lists. */
const KEYS_SHOWN_MAX = 5;

/**
 * Reads the text of a configuration file. Throws a `ConfigurationFileError` for the first mistake.
 */
export function parseConfigurationFile(text: string): ConfigurationFile {
  return parseYaml(text, fileSchema);
}

/**
 * Parses YAML and validates it with a schema. Throws a `ConfigurationFileError` for the first
 * mistake.
 */
export function parseYaml<File>(text: string, schema: z.ZodType<File>): File {
  const bytes = Buffer.byteLength(text);
  if (bytes > FILE_BYTES_MAX) {
    throw new ConfigurationFileError(
      `it has ${bytes} bytes and must have at most ${FILE_BYTES_MAX}`,
    );
  }
  try {
    const { root, templates } = readYamlTree(text);
    const result = schema.safeParse(toInput(root, schema, templates));
    if (result.success) return result.data;
    throw new ConfigurationFileError(describeError(result.error, { root, text }, schema));
  } catch (error) {
    if (!(error instanceof YamlError)) throw error;
    throw new ConfigurationFileError(
      `line ${lineAt(text, error.offset)} ${error.message}${specialSpaceHint(text, error.offset)}`,
    );
  }
}

/** Points out a character that looks like a space, which pasting from a web page leaves behind. */
function specialSpaceHint(text: string, offset: number): string {
  const line = text.split("\n")[lineAt(text, offset) - 1] ?? "";
  return /[\u00a0\u2007\u200b\u202f\u3000]/.test(line)
    ? "; the line has a non-breaking or other special space: replace it with a plain one"
    : "";
}

function describeError(
  { issues }: z.ZodError,
  { root, text }: { readonly root: YamlValue; readonly text: string },
  schema: z.ZodType,
): string {
  // A misspelt key also shows as a missing one, but the misspelling is the cause.
  const issue = closestIssue(issues.find(({ code }) => code === "unrecognized_keys") ?? issues[0]);
  if (issue === undefined) return "it is not a valid configuration file";
  const unknownKeys = issue.code === "unrecognized_keys" ? issue.keys.slice(0, 1) : [];
  const { offset } = nodesAlong(root, [...issue.path, ...unknownKeys]).at(-1) ?? root;
  const problem = `${describeIssue(issue, root)} (line ${lineAt(text, offset)})${specialSpaceHint(text, offset)}`;
  const validKeys = unknownKeys.length > 0 ? keysAt(schema, issue.path) : [];
  return validKeys.length === 0 ? problem : `${problem}. Valid keys: ${validKeys.join(", ")}`;
}

function describeIssue(issue: z.core.$ZodIssue, root: YamlValue): string {
  const path = formatPath(issue.path);
  if (issue.code === "unrecognized_keys") {
    const keys = issue.keys.slice(0, KEYS_SHOWN_MAX).map((key) => formatPath([...issue.path, key]));
    return `unknown ${keys.length === 1 ? "key" : "keys"} ${keys.join(", ")}`;
  }
  if (issue.code === "invalid_key") {
    return `${path}: the key must be ${issue.issues[0]?.message ?? "a name"}`;
  }
  return `${path}${formatValue(issue, root)}: it must be ${allowedValuesOf(issue)}`;
}

/** For a value that matches no option of a union, returns the issue of the closest option. */
function closestIssue(issue: z.core.$ZodIssue | undefined): z.core.$ZodIssue | undefined {
  if (issue?.code !== "invalid_union") {
    return issue;
  }
  const nested = issue.errors.flat().find(({ path }) => path.length > 0);
  return nested === undefined ? issue : { ...nested, path: [...issue.path, ...nested.path] };
}

function allowedValuesOf(issue: z.core.$ZodIssue): string {
  switch (issue.code) {
    case "invalid_type":
      // The types in fields.ts describe their allowed values, while zod's own say "Invalid input".
      return issue.message.startsWith("Invalid input") ? kindOf(issue.expected) : issue.message;
    case "invalid_value":
      return `one of ${issue.values.map(String).join(", ")}`;
    case "too_small":
      return isSized(issue) ? `a list of at least ${entries(issue.minimum)}` : issue.message;
    case "too_big":
      return isSized(issue) ? `a list of at most ${entries(issue.maximum)}` : issue.message;
    case "custom":
    case "invalid_format":
    case "invalid_union":
    case "invalid_key":
    case "invalid_element":
    case "not_multiple_of":
    case "unrecognized_keys":
      return issue.message;
  }
}

function entries(count: number | bigint): string {
  return `${count} ${count === 1 ? "entry" : "entries"}`;
}

/** Names a type as YAML does. */
function kindOf(expected: string): string {
  if (expected === "record" || expected === "object") return "a map of keys and values";
  if (expected === "array") return "a list";
  return `${/^[aeiou]/.test(expected) ? "an" : "a"} ${expected}`;
}

function isSized(issue: z.core.$ZodIssueTooSmall | z.core.$ZodIssueTooBig): boolean {
  return issue.origin === "array" || issue.origin === "set" || issue.origin === "map";
}

/** Formats the rejected value. Returns an empty string if it may be a secret or is not a scalar. */
function formatValue(issue: z.core.$ZodIssue, root: YamlValue): string {
  const params: unknown = issue.code === "custom" ? issue.params : undefined;
  const node = nodesAlong(root, issue.path)[issue.path.length];
  const rawValue = node?.kind === "scalar" ? node.value : node;
  const value = isObject(params) && "value" in params ? params.value : rawValue;
  if (value === undefined) return " is missing";
  if (issue.path.some((key) => SECRET_KEY.test(String(key)))) {
    return "";
  }
  // A scalar in place of a section, or of the whole file, may be the secret that the section names.
  if (issue.code === "invalid_type" && issue.expected === "object") return "";
  if (isObject(value)) return "";
  return ` is ${typeof value === "string" ? quoteValue(value) : JSON.stringify(value)}`;
}

/** Returns the nodes along a path, from the root to the last node that exists. */
function nodesAlong(
  node: YamlValue | undefined,
  [key, ...rest]: readonly PropertyKey[],
): readonly YamlValue[] {
  if (node === undefined) return [];
  if (key === undefined || node.kind === "scalar") return [node];
  const next = node.kind === "map" ? node.entries.get(String(key)) : node.items[Number(key)];
  return [node, ...nodesAlong(next, rest)];
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}
