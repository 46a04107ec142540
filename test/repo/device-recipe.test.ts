import { readFileSync } from "node:fs";

import { expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.ts";
import { SnippetPackage, snippetsOf } from "../kit/docs/snippets.ts";
import { ROOT } from "../kit/process/child.ts";

it("the manual's device list shows a user's sessions on every page", async () => {
  const authority = await deployment.startAuthority({
    policies: { default: { maxSessionsPerSubject: 100 } },
  });
  const sessions = deployment.sdk(authority);
  for (let count = 0; count < 59; count += 1)
    await sessions.create({ subject: "alice", device: { name: "tablet" } });
  const path = "docs/sdk/devices.md";
  using recipe = new SnippetPackage(
    snippetsOf({ path, text: readFileSync(ROOT + path, "utf8") }).map(({ location, code }) => ({
      location,
      code: code.replace("127.0.0.1:7443", authority.address),
    })),
  );

  const child = recipe.start(0);

  expect((await child.exited).code, child.stderr).toBe(0);
  expect(child.stdout.match(/tablet|Alice's phone/g)).toHaveLength(60);
});
