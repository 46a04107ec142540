// `npm run test:proxies` shows what these lines do. This keeps them where no proxy is installed.

import { readFileSync } from "node:fs";

import { expect, it } from "vitest";

import { ROOT } from "../../kit/process/child.js";

it.each([
  ["nginx.conf", "proxy_request_buffering off;"],
  ["Caddyfile", "request>headers delete"],
])("%s has the line %s", (file, line) => {
  expect(readFileSync(`${ROOT}server/edge/${file}`, "utf8").split(/\n\s*/)).toContain(line);
});
