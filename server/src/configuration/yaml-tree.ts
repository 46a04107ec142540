import { type Alias, isAlias, isMap, isScalar, isSeq, type ParsedNode, type Scalar } from "yaml";

import { parseDocumentRoot, YamlError } from "./parse-yaml.ts";

/** A value of a YAML document, with its aliases and merge keys resolved. */
export type YamlValue = {
  /** Its position in the text. For a value of a map, that of its key. */
  readonly offset: number;
  /** The number of values that it stands for once every alias is expanded. */
  readonly size: number;
} & (
  | {
      readonly kind: "scalar";
      /** As YAML resolves it: 7 for `007`. */
      readonly value: unknown;
      /** As it is written, without quotes: "007". */
      readonly text: string;
    }
  | { readonly kind: "list"; readonly items: readonly YamlValue[] }
  | {
      readonly kind: "map";
      readonly entries: ReadonlyMap<string, YamlValue>;
    }
);

interface YamlTree {
  readonly root: YamlValue;
  /** The top-level keys that may exist only to hold anchors: `x-…`, or the target of an alias. */
  readonly templates: ReadonlySet<string>;
}

/** A key whose value may be a secret by mistake, such as a key in place of its hash or its path. */
export const SECRET_KEY = /hash|key|secret|password/;
/** A key of any other form is not shown: it may be a line of a secret file, named by mistake. */
const PRINTABLE_KEY = /^(?:[\p{L}\p{N}_ .:-]{1,32}|[a-z_]{1,64})$/u;

/** The maximum number of values in a document after every alias is expanded. */
const VALUES_MAX = 500_000;
/** A long scalar counts as one extra value per this many characters. */
const CHARS_PER_VALUE = 64;
/** The depth of the deepest map in repeated sections, which is `policies.<name>.binding`. */
const COMBINED_DEPTH_MAX = 3;

/** Reads a document. Throws a `YamlError`. */
export function readYamlTree(text: string): YamlTree {
  const node = parseDocumentRoot(text);
  const resolver = new Resolver(text, node);
  const root = resolver.read(node, false);
  const templates = (isMap(node) ? node.items : []).flatMap(({ key, value }) => {
    const isTemplate = isScalar(key) && (key.source.startsWith("x-") || resolver.isAliased(value));
    return isTemplate ? [key.source] : [];
  });
  return { root, templates: new Set(templates) };
}

export function lineAt(text: string, offset: number): number {
  return text.slice(0, offset).split("\n").length;
}

export function formatPath(path: readonly PropertyKey[]): string {
  const text = path
    .map((key) => {
      if (typeof key === "number") return `[${key}]`;
      return PRINTABLE_KEY.test(String(key)) ? `.${String(key)}` : ".[redacted]";
    })
    .join("");
  return text === "" ? "the file" : text.replace(/^\./, "");
}

/** Resolves aliases in linear time. The library takes quadratic time and names no line. */
class Resolver {
  readonly #anchors = new Map<string, { readonly node: ParsedNode; readonly value: YamlValue }>();
  readonly #aliased = new Set<ParsedNode | null>();
  /** The maps that `#combine` may extend in place. An alias may share any other map. */
  readonly #copies = new Map<object, Map<string, YamlValue>>();
  readonly #text: string;
  readonly #root: ParsedNode | null;
  #valueCount = 0;

  constructor(text: string, root: ParsedNode | null) {
    this.#text = text;
    this.#root = root;
  }

  isAliased(node: ParsedNode | null): boolean {
    return this.#aliased.has(node);
  }

  read(node: ParsedNode | null, isSecret: boolean): YamlValue {
    if (node === null) return { kind: "scalar", value: null, text: "", offset: 0, size: 0 };
    if (isAlias(node)) return this.#resolveAlias(node, isSecret);
    const value = this.#build(node, isSecret);
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, { node, value });
    return value;
  }

  #resolveAlias({ source, range: [offset] }: Alias.Parsed, isSecret: boolean): YamlValue {
    const anchor = this.#anchors.get(source);
    if (anchor === undefined) {
      const name = isSecret || !/^[\w.-]{1,32}$/.test(source) ? "" : ` (*${source})`;
      const advice = "check its spelling, or put a value that begins with * in quotes";
      throw new YamlError(offset, `has an alias${name} without an anchor before it: ${advice}`);
    }
    this.#aliased.add(anchor.node);
    this.#count(anchor.value.size, offset);
    return anchor.value;
  }

  #build(node: Exclude<ParsedNode, Alias.Parsed>, isSecret: boolean): YamlValue {
    const [offset] = node.range;
    const before = this.#valueCount;
    if (isScalar(node)) {
      const size = 1 + Math.floor(node.source.length / CHARS_PER_VALUE);
      this.#count(size, offset);
      return { kind: "scalar", value: node.value, text: node.source, offset, size };
    }
    if (node.tag !== undefined && !/:(?:map|seq)$/.test(node.tag)) {
      throw new YamlError(
        offset,
        "has an unsupported YAML tag: remove the word that begins with !",
      );
    }
    this.#count(1, offset);
    if (isSeq(node)) {
      const items = node.items.map((item) => this.read(item, isSecret));
      return { kind: "list", items, offset, size: this.#valueCount - before };
    }
    const ownEntries = new Map<string, YamlValue>();
    let merged: YamlValue | undefined;
    for (const { key, value } of node.items) {
      const name = this.#nameOf(key);
      const read = { ...this.read(value, isSecret || SECRET_KEY.test(name)), offset: key.range[0] };
      const earlier = ownEntries.get(name);
      const mayRepeat = node === this.#root && name === "policies";
      if (earlier !== undefined && !mayRepeat) throw this.#duplicate([name], earlier, read);
      ownEntries.set(name, this.#combine([name], earlier, read));
      if (isMergeKey(key)) merged = read;
    }
    const entries = merged === undefined ? ownEntries : merge(ownEntries, merged);
    return { kind: "map", entries, offset, size: this.#valueCount - before };
  }

  /** Combines the values that repeated sections give one key, unless they contradict each other. */
  #combine(path: readonly string[], first: YamlValue | undefined, later: YamlValue): YamlValue {
    if (first === undefined || isNull(first)) return later;
    if (isNull(later) || isSameScalar(first, later)) return first;
    if (first.kind !== "map" || later.kind !== "map" || path.length > COMBINED_DEPTH_MAX) {
      throw this.#duplicate(path, first, later);
    }
    const entries = this.#copies.get(first.entries) ?? new Map(first.entries);
    this.#copies.set(entries, entries);
    for (const [name, value] of later.entries) {
      entries.set(name, this.#combine([...path, name], entries.get(name), value));
    }
    return { ...first, entries };
  }

  #duplicate(path: readonly string[], first: YamlValue, later: YamlValue): YamlError {
    const earlier = `which line ${lineAt(this.#text, first.offset)} already has: keep one, or combine them`;
    return new YamlError(later.offset, `has a duplicate key ${formatPath(path)}, ${earlier}`);
  }

  /** Rejects `__proto__`, because an object would silently lose its value. */
  #nameOf(key: ParsedNode): string {
    const [offset] = key.range;
    const name = this.read(key, false);
    if (name.kind !== "scalar") {
      throw new YamlError(
        offset,
        "has a list or a map as a key: check for an unfilled {{ template }} placeholder",
      );
    }
    if (name.text === "__proto__")
      throw new YamlError(offset, "has __proto__ as a key, which is not allowed");
    return name.text;
  }

  #count(values: number, offset: number): void {
    this.#valueCount += values;
    if (this.#valueCount > VALUES_MAX) {
      const message = `exceeds the limit of ${VALUES_MAX} values, with aliases expanded`;
      throw new YamlError(offset, message);
    }
  }
}

export function isNull(node: YamlValue): boolean {
  return node.kind === "scalar" && node.value === null;
}

function isSameScalar(a: YamlValue, b: YamlValue): boolean {
  return a.kind === "scalar" && b.kind === "scalar" && a.text === b.text;
}

function isMergeKey(key: ParsedNode): key is Scalar.Parsed {
  return isScalar(key) && key.type === "PLAIN" && key.source === "<<";
}

/** Applies `<<`: the map's own keys win, then those of the earlier source. */
function merge(
  ownEntries: Map<string, YamlValue>,
  merged: YamlValue,
): ReadonlyMap<string, YamlValue> {
  ownEntries.delete("<<");
  for (const source of merged.kind === "list" ? merged.items : [merged]) {
    if (isNull(source)) continue;
    if (source.kind !== "map") {
      throw new YamlError(merged.offset, "must merge a map or a list of maps, as in <<: *base");
    }
    for (const [name, value] of source.entries)
      if (!ownEntries.has(name)) ownEntries.set(name, value);
  }
  return ownEntries;
}
