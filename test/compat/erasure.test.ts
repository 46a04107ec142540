import { ValidationOutcome } from "@coatcheck/proto";
import { Redis } from "ioredis";
import { expect, it } from "vitest";

import { erase, exportAll } from "../kit/clients/privacy-calls.js";
import { deployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";
import { FLEETS } from "./support/fleets.js";

it.each(FLEETS.map(({ name }) => name))(
  "erases the sessions that release %s stored, and that release's clients drop them",
  async (release) => {
    const { url } = await deployment.startRedis({ config: { appendonly: "yes" } });
    const redis = new Redis(url);
    deployment.defer(redis.disconnect.bind(redis));
    const { api: older, address } = await new Build(release).serveRedis(deployment, url);
    const { api: current } = await deployment.startAuthority({ redis: { url } });
    const client = deployment.sdk(address);
    await client.ready();
    const [live, ended] = [await older.create(), await older.create()];
    await older.revoke({ target: { $case: "token", value: ended.token } });
    expect((await client.validate(live.token)).kind).toBe("valid");
    expect((await exportAll(current, "alice")).sessions.size).toBe(2);

    expect(await erase(current, { subject: "alice" })).toMatchObject({ sessionsErased: 2n });

    await eventually(async () => (await client.validate(live.token)).kind === "invalid");
    expect((await older.validate(live.token)).outcome).toBe(ValidationOutcome.NOT_FOUND);
    expect(await redis.keys("*}:[sux]*")).toEqual([]);
    const { token } = await older.create();
    expect((await client.validate(token)).kind).toBe("valid");
  },
);
