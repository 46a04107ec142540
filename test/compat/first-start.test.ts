// A deployment of 0.5.0 on a Redis with a replica and no safeguard is no new deployment.

import { expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.ts";
import { Build, CURRENT } from "./support/build.ts";

it("restarts such a deployment by its data, and by its journal once the data is lost", async () => {
  const primary = await deployment.startRedis({ config: { appendonly: "yes" } });
  await deployment.startRedis({ replicaOf: primary });
  const journal = { COATCHECK_JOURNAL_DIR: deployment.folder() };
  await expect(CURRENT.serveRedis(deployment, primary.url, journal)).rejects.toThrow("failover: ");
  const old = await new Build("cdd485ce").serveRedis(deployment, primary.url, journal);
  const { token } = await deployment.sdk(old).create({ subject: "ada" });

  const upgraded = await CURRENT.serveRedis(deployment, primary.url);
  expect(await deployment.sdk(upgraded).validate(token)).toMatchObject({ kind: "valid" });

  for (const { child } of [old, upgraded]) await child.kill("SIGTERM");
  await primary.admin.flushall();
  const restarted = await CURRENT.serveRedis(deployment, primary.url, journal);
  await expect(deployment.sdk(restarted).create({ subject: "ada" })).resolves.toBeDefined();
});
