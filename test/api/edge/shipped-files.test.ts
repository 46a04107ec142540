// `npm run test:proxies` tests the effect of these lines. This check needs no installed proxy.

import { readFileSync } from "node:fs";

import { expect, it } from "vitest";

import { ROOT } from "../../kit/process/child.js";

it.each([
  ["nginx.conf", "proxy_request_buffering off;"],
  ["Caddyfile", "request>headers delete"],
])("%s has the line %s", (file, line) => {
  expect(readFileSync(`${ROOT}server/edge/${file}`, "utf8").split(/\n\s*/)).toContain(line);
});
