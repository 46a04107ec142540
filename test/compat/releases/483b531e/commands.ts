import { copyFileSync, readdirSync } from "node:fs";
import { join } from "node:path";

import { expect } from "vitest";

import { eventually } from "../../../kit/time/eventually.js";
import type { Instance } from "../../support/deployment.js";
import { commandSteps, type Steps } from "../../support/fixture.js";

/** `load-test` needs ghz, so only interfaces.test.ts checks its `--html`. */
export const ADDED_COMMAND_STEPS: Steps = {
  ...commandSteps({
    "audit --no-routine": ["audit", "--no-routine", "--tenant", "acme", "--subject", "abel"],
  }),
  "coatcheck sessions find --address with a range": findByRange,
  "coatcheck init --voters": init,
  "edge with max_stale_on_error": visitEdge,
};

async function findByRange({ call, run }: Instance): Promise<void> {
  const device = { ipAddress: "::ffff:198.18.0.7" };
  const { session } = await call("createSession", { tenantId: "acme", subject: "finn", device });
  const ids = await run(["sessions", "find", "--address", "198.18.0.0/24", "--ids"]);
  expect(ids.trim()).toBe(session?.sessionId);
}

/** Scripts refer to the written files by name. */
async function init({ folder, phase, run }: Instance): Promise<unknown> {
  const target = join(folder, `voters-${phase}`);
  await run(["init", target, "--voters"]);
  const names = readdirSync(target, { recursive: true, encoding: "utf8" });
  expect(names).toContain("authority-3.env");
  return Object.fromEntries(names.map((name) => [name, "written"]));
}

async function visitEdge({ folder, call, start }: Instance): Promise<void> {
  const { token } = await call("createSession", { tenantId: "acme", subject: "gus" });
  const file = join(folder, "edge-stale.yaml");
  copyFileSync(join(import.meta.dirname, "files/edge-stale.yaml"), file);
  const edge = start(["edge", file, "--http", "127.0.0.1:0"]);
  try {
    const [, address = ""] = await edge.waitForLine(/listens: http ([\d.:]+)/);
    const headers = { authorization: `Bearer ${token}`, "x-forwarded-method": "GET" };
    const response = await eventually(async () => {
      const each = await fetch(`http://${address}/v1/auth/user`, { headers });
      return each.status !== 503 && each;
    });
    expect(Object.fromEntries(response.headers)).toMatchObject({
      "x-session-subject": "gus",
      "x-session-stale": "",
    });
  } finally {
    await edge.kill();
  }
}
