import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { SnippetPackage } from "../../../../kit/docs/snippets.ts";
import { ROOT } from "../../../../kit/process/child.ts";

/*
 * Without a rule, a new field would be accepted at any size and silently dropped. The compiler must
 * therefore reject a table that lacks a field. Each program below is compiled to check this.
 */

const COMPILE_MS = 60_000;

const MESSAGE = `
interface Inner { readonly name: string; readonly size: number }
interface Message {
  readonly tenantId: string;
  readonly inner: Inner | undefined;
  readonly target: { $case: "id"; value: string } | { $case: "token"; value: string } | undefined;
}
`;

function program(fields: string): string {
  const rules = join(ROOT, "server/src/rpc/validation/field-rules.ts");
  return `import { rulesOf } from "${rules}";\n${MESSAGE}\nexport const RULES = rulesOf<Message>({ ${fields} });`;
}

const PROGRAMS = {
  "every field":
    "tenantId: [], inner: { name: [], size: [] }, target: { any: [], id: [], token: [] }",
  "no entry for a field": "inner: { name: [], size: [] }, target: { any: [], id: [], token: [] }",
  "no entry for a field of a message in it":
    "tenantId: [], inner: { name: [] }, target: { any: [], id: [], token: [] }",
  "no entry for a case": "tenantId: [], inner: { name: [], size: [] }, target: { any: [], id: [] }",
  "an entry for no field":
    "tenantId: [], other: [], inner: { name: [], size: [] }, target: { any: [], id: [], token: [] }",
};

describe("a table of rules", () => {
  it(
    "compiles only with an entry for every field, including nested and oneof fields (S-43)",
    () => {
      using programs = new SnippetPackage(
        Object.entries(PROGRAMS).map(([location, fields]) => ({ location, code: program(fields) })),
      );

      const errors = programs.typeErrors();

      const refused = Object.keys(PROGRAMS).filter((_, index) => (errors[index] ?? []).length > 0);
      expect(refused).toEqual(Object.keys(PROGRAMS).slice(1));
      expect(errors[1]?.join()).toContain("'tenantId' is missing");
    },
    COMPILE_MS,
  );
});
