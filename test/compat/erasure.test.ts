import { ValidationOutcome } from "@coatcheck/proto";
import { expect, it } from "vitest";

import { erase, exportAll } from "../kit/clients/privacy-calls.ts";
import { warmCache } from "../kit/clients/sdk.ts";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build } from "./support/build.ts";
import { RELEASES, SUPPORTED } from "./support/releases.ts";

const { url, admin } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

it.each(RELEASES)("exports and erases the sessions that release $name stored", async ({ name }) => {
  const { api: older, child } = await new Build(name).serveRedis(deployment, url);
  const [live, ended] = [await older.create(), await older.create()];
  await older.revoke({ target: { $case: "token", value: ended.token } });
  await child.kill("SIGTERM");
  const { api: current } = await deployment.startAuthority({ redis: { url } });
  expect((await exportAll(current, "alice")).sessions.size).toBe(2);

  expect(await erase(current, { subject: "alice" })).toMatchObject({ sessionsErased: 2n });

  expect((await current.validate(live.token)).outcome).toBe(ValidationOutcome.NOT_FOUND);
  expect(await admin.keys(`${deployment.namespace}*}:[sux]*`)).toEqual([]);
});

it.each(SUPPORTED)(
  "an SDK at an instance of release $name drops an erased session",
  async ({ name }) => {
    const release = new Build(name);
    const older = await release.serveRedis(deployment, url);
    const { api: current } = await deployment.startAuthority({ redis: { url } });
    const client = await release.connect(deployment, older);
    const { token } = await older.api.create();
    await warmCache(client, token);

    await erase(current, { subject: "alice" });

    await eventually(async () => (await client.validate(token)).kind === "invalid");
    expect((await client.validate((await older.api.create()).token)).kind).toBe("valid");
  },
);
