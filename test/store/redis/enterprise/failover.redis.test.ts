// Lossy failovers that close no connection, with running instances and SDK caches (P-155 to P-158).

import { setTimeout as sleep } from "node:timers/promises";

import type { SessionClient } from "@coatcheck/client";
import { RotationTrigger } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { SEED } from "../../../kit/random/seed.ts";
import { pick, seededRandom } from "../../../kit/random/seeded-random.ts";
import { EnterpriseRedis } from "../../../kit/redis/enterprise.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { countValid, L_MS, logIn, logOut, POLICIES, startInstance } from "./fixtures.ts";

const TARGETS = ["another process", "the same process"] as const;

async function countAccepted(sdk: SessionClient, tokens: readonly string[]): Promise<number> {
  let count = 0;
  for (const token of tokens) if ((await sdk.validate(token)).kind === "valid") count += 1;
  return count;
}

describe.each(POLICIES)("with %s", (_policy, shards) => {
  it.each(TARGETS.flatMap((to) => ["memory", "its journal"].map((from) => [to, from] as const)))(
    "a failover to %s loses 32 logouts, 160 others take their positions, and an instance replays from %s",
    async (to, from) => {
      const service = await EnterpriseRedis.start(deployment, shards);
      const journalPath = from === "memory" ? undefined : deployment.folder();
      let first = await startInstance(service, { journalPath });
      const second = await startInstance(service);
      const [lost, others] = [await logIn(first, 32, "lost"), await logIn(first, 160)];
      const rotated: string[] = [];
      for (const token of await logIn(first, 32, "stays")) {
        const trigger = RotationTrigger.PRIVILEGE_CHANGE;
        rotated.push((await first.api.rotate({ token, trigger })).token);
      }
      const balancer = await deployment.startProxy(first);
      const sdk = deployment.sdk(balancer);
      await sdk.ready();
      expect(await countAccepted(sdk, [...lost, ...others])).toBe(192);
      const { acceptedCount } = service;

      const resumeSecond = await second.endpoint.hold();
      await service.replicate();
      await logOut(first, lost);
      await eventually(async () => (await countAccepted(sdk, lost)) === 0);
      if (journalPath !== undefined) await first.close();
      const resumeFirst = await first.endpoint.hold();
      await service.failOver(to);
      resumeSecond();
      await logOut(second, others);
      expect(await countValid(second, lost)).toBe(32);
      expect(service.acceptedCount).toBe(acceptedCount);
      resumeFirst();
      if (journalPath !== undefined) {
        first = await startInstance(service, { journalPath });
        balancer.redirect(first.port);
      }
      await eventually(async () => (await first.api.sync()).heads.length === 16);

      expect(await countValid(second, lost)).toBe(0);
      await sleep(L_MS);
      expect(await countAccepted(sdk, [...others, ...lost])).toBe(0);
      expect(await countAccepted(sdk, rotated)).toBe(32);
    },
  );

  it("20 random lossy failovers under traffic undo no logout", async () => {
    const random = seededRandom(SEED);
    const service = await EnterpriseRedis.start(deployment, shards);
    const [one, other] = [await startInstance(service), await startInstance(service)];
    const instances = [one, other];
    const sdks = instances.map((each) => deployment.sdk(each));
    const [tokens, staying] = [await logIn(one, 600), await logIn(one, 32, "stays")];
    for (const sdk of sdks) {
      await sdk.ready();
      expect(await countAccepted(sdk, tokens)).toBe(600);
    }

    for (let round = 0; round < 20; round += 1) {
      const batch = tokens.slice(30 * round, 30 * round + 30);
      const [writer, unaware] = random() < 0.5 ? [one, other] : [other, one];
      await service.replicate();
      const resumeUnaware = await unaware.endpoint.hold();
      const lost = batch.splice(0, 1 + Math.floor(10 * random()));
      // A return to an old primary can make a partition unavailable for a second (P-155).
      await eventually(() => logOut(writer, lost).then(() => true));
      const traffic = batch.map(async (token) => {
        const instance = pick(random, instances);
        await sleep(300 * random());
        await eventually(() => logOut(instance, [token]).then(() => true));
      });
      await sleep(50 * random());
      const resumeWriter = await writer.endpoint.hold();
      await service.failOver(pick(random, TARGETS));
      resumeUnaware();
      await sleep(200 * random());
      resumeWriter();
      await Promise.all(traffic);
    }
    for (const { api } of instances) {
      await eventually(async () => (await api.sync()).heads.length === 16);
    }

    expect(await countValid(one, tokens)).toBe(0);
    await sleep(L_MS);
    for (const sdk of sdks) {
      expect(await countAccepted(sdk, tokens)).toBe(0);
      expect(await countAccepted(sdk, staying)).toBe(32);
    }
  }, 180_000);
});
