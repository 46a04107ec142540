import { readdirSync } from "node:fs";
import { join } from "node:path";

import { expect } from "vitest";

import { eventually } from "../../../kit/time/eventually.js";
import type { Instance } from "../../support/deployment.js";
import type { Steps } from "../../support/fixture.js";

export const ADDED_COMMAND_STEPS: Steps = {
  "coatcheck init --sentinel": (instance) => init(instance, "sentinel", ["--sentinel"]),
  "coatcheck init --addresses": (instance) =>
    init(instance, "hosts", [
      ...["--addresses", "127.0.0.2,127.0.0.3,127.0.0.4"],
      ...["--redis-ports", "7001,7002,7003", "--sentinel-ports", "27001,27002,27003"],
    ]),
  "edge with a passive rule": visitEdge,
};

/** Scripts refer to the written files by name. */
async function init({ folder, phase, run }: Instance, name: string, flags: readonly string[]) {
  const target = join(folder, `${name}-${phase}`);
  await run(["init", target, ...flags]);
  const names = readdirSync(target, { recursive: true, encoding: "utf8" });
  expect(names.filter((each) => each.includes("sentinel"))).not.toEqual([]);
  return Object.fromEntries(names.map((each) => [each, "written"]));
}

async function visitEdge({ folder, call, start }: Instance): Promise<void> {
  const created = await call("createSession", {
    tenantId: "acme",
    subject: "hal",
    policy: "eager",
  });
  const sessionId = created.session?.sessionId ?? "";
  const edge = start(["edge", join(folder, "edge-passive.yaml"), "--http", "127.0.0.1:0"]);
  try {
    const [, address = ""] = await edge.waitForLine(/listens: http ([\d.:]+)/);
    const headers = { authorization: `Bearer ${created.token}`, "x-forwarded-method": "GET" };
    const response = await eventually(async () => {
      const each = await fetch(`http://${address}/v1/auth/poll`, { headers });
      return each.status !== 503 && each;
    });
    expect(Object.fromEntries(response.headers)).toMatchObject({ "x-session-subject": "hal" });
  } finally {
    // The edge sends its pending touches before it exits.
    await edge.kill("SIGTERM");
  }
  const { session } = await call("getSession", { sessionId });
  expect(session?.lastSeenAt).toEqual(created.session?.lastSeenAt);
}
