// What an instance of 88e20c3d does with idle timeout changes and labels, beside a current one.
// docs/operations/upgrading.md states these results.

import { expect, it } from "vitest";

import { suiteDeployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";

const suite = suiteDeployment();
const { url } = await suite.startRedis({ config: { appendonly: "yes" } });
const older = suite.sdk(await new Build("88e20c3d").serveRedis(suite, url));
const current = suite.sdk(await suite.startAuthority({ redis: { url } }));
await eventually(() => Promise.all([older.list("nobody"), current.list("nobody")]));

it("ignores a change of the idle timeout, and does not confirm it", async () => {
  const { session } = await older.create({ idleTimeoutMs: 600_000, label: "ignored" });

  const updated = await older.update(session.sessionId, { idleTimeoutMs: 60_000 });

  expect(updated).not.toHaveProperty("idleTimeoutMs");
  expect(updated.session).toEqual(session);
  expect(session).not.toHaveProperty("maxIdleTimeoutMs");
  expect((await current.lookup("ignored")).sessions).toEqual([]);
});

it("rejects a lookup", async () => {
  await expect(older.lookup("sid")).rejects.toMatchObject({ reason: "not-implemented" });
});

it("keeps the timeout, the ceiling and the label of a session that it updates", async () => {
  const options = { idleTimeoutMs: 300_000, maxIdleTimeoutMs: 600_000, label: "sid" };
  const { sessionId } = (await current.create(options)).session;
  const changed = await current.update(sessionId, { idleTimeoutMs: 400_000 });

  const { session } = await older.update(sessionId, { set: { cart: "7" } });

  expect(session.idleExpiresAtMs).toBe(changed.session.idleExpiresAtMs);
  expect((await current.update(sessionId, { idleTimeoutMs: 900_000 })).idleTimeoutMs).toBe(600_000);
  expect((await current.lookup("sid")).sessions).toMatchObject([{ sessionId }]);
});
