import { accessSync } from "node:fs";

import ts from "typescript";
import type { Plugin } from "vitest/config";

/** The source directories whose objects the model fingerprints. */
const EXPOSED_SOURCES = [
  "client/src/cache/",
  "client/src/base/",
  "server/src/revocations/",
  "server/src/store/memory/",
];

/** Its brand check needs a private field, and no state of the model holds a `Token`. */
const UNCHANGED_SOURCE = "client/src/base/token.ts";

/** Matches the per-message event limits, which a small model would never reach. */
const LIMITS = /(?<=\b(?:FRAME_EVENTS_MAX|SYNC_EVENTS_MAX) = )\d+/g;

/**
 * Transforms the real sources for the model in two ways:
 *
 * - Private fields become public: `#lease` becomes `$lease`. The model must detect equal states,
 *   and a hand-written fingerprint that missed a field would silently skip states.
 * - A stream message or Sync response holds only one event, so that two events need two messages.
 */
export function exposeInternals(): Plugin {
  // Fail if a directory has moved, because the model would silently lose sight of its state.
  for (const directory of EXPOSED_SOURCES)
    accessSync(new URL(`../../../${directory}`, import.meta.url));

  return {
    name: "open-shipped",
    enforce: "pre",
    transform(code, id) {
      const isExposed = EXPOSED_SOURCES.some((directory) => id.includes(`/${directory}`));
      return isExposed && !id.includes(`/${UNCHANGED_SOURCE}`)
        ? { code: exposePrivateFields(code).replace(LIMITS, "1"), map: null }
        : undefined;
    },
  };
}

function exposePrivateFields(code: string): string {
  const source = ts.createSourceFile("source.ts", code, ts.ScriptTarget.Latest, true);
  const characters = code.split("");
  function visit(node: ts.Node): void {
    // The brand check `#field in value` works only with a private name.
    if (ts.isPrivateIdentifier(node) && !ts.isBinaryExpression(node.parent)) {
      characters[node.getStart(source)] = "$";
    }
    ts.forEachChild(node, visit);
  }
  visit(source);
  return characters.join("");
}
