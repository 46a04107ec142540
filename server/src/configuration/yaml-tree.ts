import { type Alias, isAlias, isMap, isScalar, isSeq, type ParsedNode, type Scalar } from "yaml";

import { parseDocumentRoot, YamlError } from "./parse-yaml.js";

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

/** The maximum number of values in a document after every alias is expanded. */
const VALUES_MAX = 500_000;
/** A long scalar counts as one extra value per this many characters. */
const CHARS_PER_VALUE = 64;

/** Reads a document. Throws a `YamlError`. */
export function readYamlTree(text: string): YamlTree {
  const node = parseDocumentRoot(text);
  const resolver = new Resolver();
  const root = resolver.read(node, false);
  const templates = (isMap(node) ? node.items : []).flatMap(({ key, value }) => {
    const isTemplate = isScalar(key) && (key.source.startsWith("x-") || resolver.isAliased(value));
    return isTemplate ? [key.source] : [];
  });
  return { root, templates: new Set(templates) };
}

/** Resolves aliases in linear time. The library takes quadratic time and names no line. */
class Resolver {
  readonly #anchors = new Map<string, { readonly node: ParsedNode; readonly value: YamlValue }>();
  readonly #aliased = new Set<ParsedNode | null>();
  #valueCount = 0;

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
      const name = this.#nameOf(key, ownEntries);
      const read = this.read(value, isSecret || SECRET_KEY.test(name));
      ownEntries.set(name, { ...read, offset: key.range[0] });
      if (isMergeKey(key)) merged = ownEntries.get(name);
    }
    const entries = merged === undefined ? ownEntries : merge(ownEntries, merged);
    return { kind: "map", entries, offset, size: this.#valueCount - before };
  }

  /** Rejects a duplicate key and `__proto__`, because either would silently lose a value. */
  #nameOf(key: ParsedNode, seen: ReadonlyMap<string, unknown>): string {
    const [offset] = key.range;
    const name = this.read(key, false);
    if (name.kind !== "scalar") {
      throw new YamlError(
        offset,
        "has a list or a map as a key: check for an unfilled {{ template }} placeholder",
      );
    }
    if (seen.has(name.text)) throw new YamlError(offset, "has a duplicate key");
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
    if (source.kind === "scalar" && source.value === null) continue;
    if (source.kind !== "map") {
      throw new YamlError(merged.offset, "must merge a map or a list of maps, as in <<: *base");
    }
    for (const [name, value] of source.entries)
      if (!ownEntries.has(name)) ownEntries.set(name, value);
  }
  return ownEntries;
}
