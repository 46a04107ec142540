// Upgrades and rollbacks on a Redis that a release has filled with its history.

import type { SessionClient } from "@coatcheck/client";
import { expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build, CURRENT } from "./support/build.js";
import { RELEASES } from "./support/releases.js";

const LIMIT = 16 * 2 ** 20;

/** Updates the sessions until Redis is so full that it refuses that too. */
async function writeCarts(client: SessionClient, sessionIds: string[]): Promise<void> {
  for (let round = 0; round < 1_000; round += 1) {
    const change = { set: { cart: String(round) }, invalidateCaches: true };
    await Promise.all(sessionIds.map((id) => client.update(id, change)));
  }
}

it("accepts logins where release e436f6c3 had stopped, and leaves every doctor a whole chain", async () => {
  const { url } = await deployment.startRedis({
    config: { appendonly: "yes", maxmemory: String(LIMIT) },
  });
  const release = new Build("e436f6c3");
  const older = await release.serveRedis(deployment, url);
  const before = deployment.sdk(older);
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
  for (const build of [...RELEASES.map(({ name }) => new Build(name)), CURRENT]) {
    const doctor = build.start(["doctor"], env);
    await doctor.exited;
    expect(doctor.stdout, build.name).toMatch(/^ok +audit-chain/m);
  }
}, 600_000);

it("leaves no routine history behind after a rollback", async () => {
  const { url, admin } = await deployment.startRedis({ config: { appendonly: "yes" } });
  const configuration = { limits: { audit_retention: "3s", store_wait_max: "10s" } };
  const current = await deployment.startAuthorityProcess({ redisUrl: url, configuration });
  await deployment.sdk(current).create();
  await current.child.kill();
  expect(await admin.keys("*}:a:routine*")).toHaveLength(4);

  await new Build("e436f6c3").serveRedis(deployment, url);

  await eventually(async () => (await admin.keys("*}:a:routine*")).length === 0, {
    timeoutMs: 60_000,
  });
});
