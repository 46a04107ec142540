import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";

async function single(): Promise<string> {
  return (await deployment.startRedis()).url;
}

async function replicated(config: Record<string, string> = {}): Promise<string> {
  const primary = await deployment.startRedis({ config });
  await deployment.startRedis({ replicaOf: primary });
  return primary.url;
}

const REQUIRED = { "min-replicas-to-write": "1", "min-replicas-max-lag": "4" };

it.each<[string, string, () => Promise<string>, Record<string, string>?]>([
  ["a single node", "a staleness bound of 3 s", single],
  ["votes", "a staleness bound of 8 s", single, { COATCHECK_REQUIRE_VOTES: "1" }],
  ["required replicas", "a staleness bound of 9 s", () => replicated(REQUIRED)],
  ["declared replicas", "a staleness bound of 8 s", replicated, { COATCHECK_REDIS_REPLICAS: "1" }],
  ["an unguarded replica", "no staleness bound if Redis fails over", replicated],
])("the start-up line with %s states %s", async (...[, bound, start, env = {}]) => {
  const { child } = await deployment.startAuthorityProcess({ redisUrl: await start(), env });

  expect(child.stdout).toMatch(new RegExp(`listens on [^,]+, [^,]+ and ${bound}\n$`));
});
