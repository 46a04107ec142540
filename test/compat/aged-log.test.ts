// Released instances keep serving beside a current one that has trimmed every log event by age.

import type { SessionClient } from "@coatcheck/client";
import { Redis } from "ioredis";
import { describe, expect, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../kit/clients/sdk.ts";
import type { AuthorityProcess } from "../kit/deployment/deployment.ts";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const configuration = {
  limits: { log_retention: "1s", event_loop_delay_max: "0s", store_wait_max: "10s" },
};

const suite = suiteDeployment();
const { url } = await suite.startRedis({ config: { appendonly: "yes" } });
const redis = new Redis(url);
suite.defer(redis.disconnect.bind(redis));

async function connect(instance: AuthorityProcess): Promise<SessionClient> {
  const client = deployment.sdk(instance);
  await client.ready({ signal: AbortSignal.timeout(60_000) });
  return client;
}

/** Has `other` revoke a session that `client` has cached, and returns its token. */
async function revokeCached(client: SessionClient, other: SessionClient): Promise<string> {
  const token = (await client.create({ subject: "ada" })).token.reveal();
  await warmCache(client, token);
  await other.revokeSubject("ada");
  await msUntilDropped(client, token, performance.now());
  expect(await validationOutcome(client, token)).toBe("revoked");
  return token;
}

describe.each(SUPPORTED)("release $name", ({ name }) => {
  it("runs, starts and revokes on a log that has aged out", async () => {
    const { namespace } = deployment;
    const [older, current] = await Promise.all([
      new Build(name).serveRedis(deployment, url),
      deployment.startAuthorityProcess({ redisUrl: url, configuration }),
    ]);
    const [atOlder, atCurrent] = [await connect(older), await connect(current)];
    const token = await revokeCached(atCurrent, atOlder);
    const [log = ""] = await redis.keys(`${namespace}*:log`);
    const head = log.replace(/log$/, "head");
    const revision = await redis.hmget(head, "gen", "seq");
    const logged = [older, current].map(({ child }) => child.stdout + child.stderr);

    await eventually(async () => (await redis.exists(log)) === 0, { timeoutMs: 60_000 });

    expect(await redis.hmget(head, "gen", "seq")).toEqual(revision);
    const atStarted = await connect(await new Build(name).serveRedis(deployment, url));
    expect(await validationOutcome(atStarted, token)).toBe("revoked");
    await revokeCached(atOlder, atStarted);
    await revokeCached(atStarted, atCurrent);
    await revokeCached(atCurrent, atOlder);
    for (const [index, { child }] of [older, current].entries()) {
      expect((child.stdout + child.stderr).replace(logged[index] ?? "", "")).not.toMatch(/lost/i);
    }
  });
});
