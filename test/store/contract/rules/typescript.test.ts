// Tests the TypeScript session rules, which the memory store uses.

import { describe, expect, it } from "vitest";

import { RULES } from "./rules.ts";

// Vitest cuts a `$name` title off at 40 characters, but prints `%s` in full.
describe.each(RULES.map((rule) => [rule.title, rule] as const))(
  "in TypeScript, %s",
  (_title, { rows }) => {
    it.each(rows.map((row) => [row.name, row] as const))(
      "%s",
      (_name, { expected, typescript }) => {
        expect(typescript()).toEqual(expected);
      },
    );
  },
);
