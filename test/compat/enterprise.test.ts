// A release and the current build with COATCHECK_REDIS_ENTERPRISE, on the emulated service.

import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { ResetReason } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.ts";
import { EnterpriseRedis } from "../kit/redis/enterprise.ts";
import { eventually } from "../kit/time/eventually.ts";
import { countValid, logIn, logOut } from "../store/redis/enterprise/fixtures.ts";
import { Build, CURRENT } from "./support/build.ts";
import { isSupported, releasesSince } from "./support/releases.ts";

/** A subject's sessions share a partition. */
const SUBJECT = "ada";

const PAIRS = releasesSince("e32ebbd9").flatMap(({ name }) => [
  { writer: new Build(name), reader: CURRENT },
  ...(isSupported(name) ? [{ writer: CURRENT, reader: new Build(name) }] : []),
]);

describe.each(PAIRS)("build $reader.name after $writer.name", ({ writer, reader }) => {
  it("continues the memory count and the list of generations, and stores the same request", async () => {
    const service = await EnterpriseRedis.start(deployment);
    const first = await serve(writer, service);
    const { heads: position, deploymentId } = await first.api.sync();
    const { revision } = await first.api.revoke({
      target: { $case: "token", value: (await first.api.create()).token },
    });
    const key = createKeySpace(deployment.namespace).head(revision?.partition ?? -1);
    const { admin } = service.primaries[0] ?? expect.fail("No primary");
    /** Another replication id is all that a script sees of a failover to another process. */
    async function openGeneration(): Promise<void> {
      const before = await admin.hget(key, "gen");
      await admin.hset(key, "rid", "previous");
      await eventually(async () => {
        await latest.api.sync();
        return (await admin.hget(key, "gen")) !== before;
      });
    }
    let latest = first;
    while ((await admin.hget(key, "fork:extra")) === null) await openGeneration();
    await first.child.kill("SIGTERM");
    const before = await admin.hgetall(key);

    // A start requests a generation, unless one has opened within the last second.
    await admin.hincrby(key, "opened", -2_000);
    await admin.hdel(key, "due", "wait");
    latest = await serve(reader, service);
    expect(await admin.hgetall(key)).toMatchObject({ due: before["gen"], wait: "60000" });
    await latest.api.create();
    await openGeneration();

    const after = await admin.hgetall(key);
    for (const field of ["charged", "fork:extra"])
      expect(Number(after[field]), field).toBeGreaterThan(Number(before[field]));
    expect(after).toMatchObject({ "fork:first": before["fork:first"], "fork:count": "16" });
    expect(await latest.api.sync({ position, deploymentId })).toMatchObject({
      resets: [],
      events: [{ revision }],
    });
  });

  const isFleet = writer === CURRENT || isSupported(writer.name);

  it.each([...(isFleet ? ["the writer's memory"] : []), "the writer's journal"])(
    "gets a logout back from %s after a silent failover has reused its revision",
    async (source) => {
      const service = await EnterpriseRedis.start(deployment);
      const journal = source.endsWith("journal") && { COATCHECK_JOURNAL_DIR: deployment.folder() };
      const [first, second] = await Promise.all([
        serve(writer, service, { ...journal }),
        serve(reader, service),
      ]);
      const tokens: string[] = [];
      while (tokens.length < 3) tokens.push((await first.api.create({ subject: SUBJECT })).token);
      const [lost, others] = [tokens.slice(0, 1), tokens.slice(1)];
      const staying = await logIn(second, 1);

      const resumeSecond = await second.endpoint.hold();
      await service.replicate();
      await logOut(first, lost);
      const { heads: position, deploymentId } = await first.api.sync();
      if (journal !== false) await first.child.kill("SIGTERM");
      const resumeFirst = await first.endpoint.hold();
      await service.failOver("the same process");
      resumeSecond();
      await logOut(second, others);
      expect(await countValid(second, lost)).toBe(1);
      resumeFirst();
      if (journal !== false) await serve(reader, service, journal);

      await eventually(async () => (await countValid(second, tokens)) === 0);
      expect(await countValid(second, staying)).toBe(1);
      // Only the field `reused` shows that this position, which exists again, belonged to other events.
      await eventually(async () => {
        expect(await second.api.sync({ position, deploymentId })).toMatchObject({
          resets: [{ reason: ResetReason.HISTORY_FORKED }],
        });
        return true;
      });
    },
  );
});

/** Starts an instance on an endpoint of its own, and waits until it has read every partition. */
async function serve(build: Build, service: EnterpriseRedis, env: Record<string, string> = {}) {
  const endpoint = await service.endpoint();
  const instance = await build.serveRedis(deployment, endpoint.url, {
    COATCHECK_REDIS_ENTERPRISE: "1gb,noeviction",
    // Release e32ebbd9 refuses the version that the service reports.
    COATCHECK_REDIS_SKIP_CHECKS: "version",
    ...env,
  });
  await eventually(async () => (await instance.api.sync()).heads.length === 16);
  return { ...instance, endpoint };
}
