import { printableJson, sanitizeLine } from "#server/base/sanitize.ts";
import * as fc from "fast-check";
import { expect, it } from "vitest";

it("printableJson leaves no control or format character, and keeps the value", async () => {
  const unit = fc.constantFrom(
    ...Array.from('a\\"ë😀\n\u001b\u007f\u009b\u200b\u202e\u2028\u2066\u{e0041}'),
  );
  await fc.assert(
    fc.property(fc.string({ unit }), (text) => {
      const json = printableJson(JSON.stringify({ [text]: text }, undefined, 2));

      expect(json).toMatch(/^[\n -~ë😀]*$/u);
      expect(JSON.parse(json)).toEqual({ [text]: text });
    }),
  );
});

it.each([
  ["redis://app:p@ss word@host:1", "redis://[redacted]@host:1"],
  ["rediss+sentinel:///password@a,b/main", "rediss+sentinel://[redacted]@a,b/main"],
  ["https://app:p@ssword@host/@path", "https://[redacted]@host/@path"],
  ["https://host/@path", "https://host/@path"],
  ["file:///node_modules/@coatcheck/server", "file:///node_modules/@coatcheck/server"],
])("sanitizeLine prints %s as %s", (url, printed) => {
  expect(sanitizeLine(`Cannot use ${url}: why`)).toBe(`Cannot use ${printed}: why`);
});
