// `npm run suite -- proxies` tests the effect of these lines. This check needs no installed proxy.

import { readFileSync } from "node:fs";

import { expect, it } from "vitest";

import { filesUnder } from "../../kit/docs/files.ts";
import { ROOT } from "../../kit/process/child.ts";

it.each([
  ["nginx.conf", "proxy_request_buffering off;"],
  ["Caddyfile", "request>headers delete"],
])("%s has the line %s", (file, line) => {
  expect(readFileSync(`${ROOT}server/edge/${file}`, "utf8").split(/\n\s*/)).toContain(line);
});

it("no sample of the edge's file lets delegation tokens pass on every rule", () => {
  const blocks = filesUnder("docs", ".md")
    .flatMap(({ text }) => text.match(/^```yaml\n.*?^```/gms) ?? [])
    .filter((block) => /^ *tenant:/m.test(block) && /^ *rules:/m.test(block));

  expect(blocks).not.toEqual([]);
  for (const sample of [readFileSync(`${ROOT}server/edge/edge.yaml`, "utf8"), ...blocks]) {
    expect(sample).not.toMatch(/^ *refuse_delegation:/m);
  }
});
