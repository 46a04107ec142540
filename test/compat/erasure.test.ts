import { createRedisStore } from "#server/store/redis/redis-store.js";
import { createSessionClient } from "@coatcheck/client";
import { ValidationOutcome } from "@coatcheck/proto";
import { Redis } from "ioredis";
import { expect, it, onTestFinished } from "vitest";

import { erase, exportAll } from "../kit/clients/privacy-calls.js";
import { SessionApi } from "../kit/clients/session-api.js";
import { freshNamespace } from "../kit/deployment/authority-process.js";
import { createAuthority } from "../kit/deployment/authority.js";
import { ROOT } from "../kit/process/child.js";
import { startRedisServer } from "../kit/redis/start-redis.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";
import { RELEASES } from "./support/releases.js";

it.each(RELEASES.map(({ name }) => name))(
  "erases the sessions that release %s stored, and that release's clients drop them",
  async (release) => {
    const server = await startRedisServer({ config: { appendonly: "yes" } });
    const [redis, namespace] = [new Redis(server.url), freshNamespace()];
    const { child, address } = await new Build(release).serve({
      COATCHECK_REDIS_URL: server.url,
      COATCHECK_NAMESPACE: namespace,
      COATCHECK_CONFIG: `${ROOT}test/compat/support/patient.yaml`,
    });
    const authority = await createAuthority({
      createStore: (options) => createRedisStore({ ...options, url: server.url, namespace }),
    });
    const [older, current] = [new SessionApi(address), new SessionApi(authority.address)];
    const options = { credentials: "plaintext", tenantId: "acme", clientName: "shop" } as const;
    const client = createSessionClient({ target: address, ...options });
    onTestFinished(async () => {
      for (const api of [older, current]) api.close();
      redis.disconnect();
      await Promise.all([client.close(), authority.close(), child.kill()]);
      await server.close();
    });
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
