import { accessSync } from "node:fs";

import ts from "typescript";
import type { Plugin } from "vitest/config";

/** The sources whose objects the model compares. */
const OPENED = [
  "client/src/cache/",
  "client/src/base/",
  "server/src/revocations/",
  "server/src/store/memory/",
];

/** The shipped limits of messages. A small world would never reach them. */
const LIMITS = /(?<=\b(?:FRAME_EVENTS_MAX|SYNC_EVENTS_MAX) = )\d+/g;

/**
 * Loads the shipped sources for the model. Two things differ:
 *
 * - Private fields are plain ones: `#lease` is `$lease`. The model has to know when two states are
 *   the same. A digest written by hand would forget a field some day, and every state beyond it
 *   would go unseen without a word.
 * - A message, and an answer to a Sync, has room for one event, so that two need parts.
 */
export function exposeInternals(): Plugin {
  // Fail if a directory has moved, because the model would silently lose sight of its state.
  for (const directory of OPENED) accessSync(new URL(`../../../${directory}`, import.meta.url));

  return {
    name: "open-shipped",
    enforce: "pre",
    transform(code, id) {
      const isExposed = OPENED.some((directory) => id.includes(`/${directory}`));
      return isExposed ? { code: open(code).replace(LIMITS, "1"), map: null } : undefined;
    },
  };
}

function open(code: string): string {
  const source = ts.createSourceFile("source.ts", code, ts.ScriptTarget.Latest, true);
  const letters = code.split("");
  function visit(node: ts.Node): void {
    // `#secret in value` asks for a private field, and has no other way to.
    if (ts.isPrivateIdentifier(node) && !ts.isBinaryExpression(node.parent)) {
      letters[node.getStart(source)] = "$";
    }
    ts.forEachChild(node, visit);
  }
  visit(source);
  return letters.join("");
}
