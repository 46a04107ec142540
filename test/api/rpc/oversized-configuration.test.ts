import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

const OVERSIZED = [
  [`policies: ${"[".repeat(2_000_000)}`, "limit of 32 levels"],
  [`policies: [${"a,".repeat(2_000_000)}]`, "limit of 350000 entries"],
  [`policies: [${`"${"\\q".repeat(8000)}",`.repeat(240)}]`, "BAD_DQ_ESCAPE"],
] as const;

it("an authority with a 512 MB heap keeps its configuration through oversized reloads", async () => {
  const path = join(deployment.folder(), "coatcheck.yaml");
  writeFileSync(path, "policies: { own: {} }\nlimits: { event_loop_delay_max: 0s }");
  const { child, address } = await deployment.startAuthorityProcess({
    nodeArgs: ["--max-old-space-size=512"],
    env: { COATCHECK_CONFIG: path },
  });

  for (const [text, cause] of OVERSIZED) {
    writeFileSync(`${path}.new`, text);
    renameSync(`${path}.new`, path);
    process.kill(child.pid, "SIGHUP");
    await eventually(() => child.hasEnded || child.stderr.includes(cause));
    expect(child.hasEnded).toBe(false);
  }

  const service = deployment.sdk(address);
  const { session } = await service.create({ subject: "ada", policy: "own" });
  expect(session.policy).toBe("own");
});
