// An upgrade on a Redis that a release has filled with its history.

import type { SessionClient } from "@coatcheck/client";
import { expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const LIMIT = 16 * 2 ** 20;

/** Updates the sessions until Redis is so full that it refuses that too. */
async function writeCarts(client: SessionClient, sessionIds: string[]): Promise<void> {
  for (let round = 0; round < 1_000; round += 1) {
    const change = { set: { cart: String(round) }, invalidateCaches: true };
    await Promise.all(sessionIds.map((id) => client.update(id, change)));
  }
}

it("accepts logins where release e436f6c3 had stopped, and leaves a whole audit chain", async () => {
  const { url } = await deployment.startRedis({
    config: { appendonly: "yes", maxmemory: String(LIMIT) },
  });
  const release = new Build("e436f6c3");
  const older = await release.serveRedis(deployment, url);
  const before = await release.connect(deployment, older);
  const logins = Array.from({ length: 100 }, (_, index) => before.create({ subject: `u${index}` }));
  const ids = (await Promise.all(logins)).map(({ session }) => session.sessionId);
  await expect(writeCarts(before, ids)).rejects.toMatchObject({ reason: "store-full" });
  await expect(before.create({ subject: "ada" })).rejects.toMatchObject({ reason: "store-full" });
  await older.child.kill("SIGTERM");

  const current = await CURRENT.serveRedis(deployment, url);
  const after = deployment.sdk(current);
  await eventually(() => after.create({ subject: "ada" }), { timeoutMs: 60_000 });

  await eventually(() => after.create(), { timeoutMs: 60_000 });
  const env = { COATCHECK_REDIS_URL: url, COATCHECK_NAMESPACE: deployment.namespace };
  for (const build of [...SUPPORTED.map(({ name }) => new Build(name)), CURRENT]) {
    const doctor = build.start(["doctor"], env);
    await doctor.exited;
    expect(doctor.stdout, build.name).toMatch(/^ok +audit-chain/m);
  }
}, 600_000);
