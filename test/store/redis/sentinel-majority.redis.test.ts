// Choosing the primary while the Sentinels disagree.

import { ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { connectionsTo, startStore, untilServing } from "../../kit/redis/clients.ts";
import { passwordOf, type SampleNode, SampleRedis } from "../../kit/redis/samples.ts";
import type { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";

const PASSWORD = passwordOf("coatcheck");

let redis: SampleRedis;

beforeEach(() => {
  redis = deployment.use(new SampleRedis());
});

/** Starts a Sentinel that hears nothing from the others. Without an epoch, its ACL hides that. */
async function startSentinel(primary: SampleNode, epoch?: number): Promise<SampleNode> {
  await primary.admin.call("ACL", "SETUSER", "sentinel", "-publish");
  const lines = [`sentinel config-epoch main ${epoch ?? 0}`];
  const sentinel = await redis.startSentinel(primary, { lines });
  if (epoch === undefined) {
    await sentinel.admin.call("ACL", "SETUSER", "coatcheck", "-sentinel|master");
  }
  return sentinel;
}

/** Returns an address for a Sentinel, at which `redirect` can put another one, as a restart does. */
async function addressOf(sentinel: SampleNode): Promise<TcpProxy> {
  return await deployment.startProxy(sentinel);
}

function urlOf(sentinels: readonly { readonly port: number }[]): string {
  const hosts = sentinels.map(({ port }) => `127.0.0.1:${port}`).join(",");
  return `redis+sentinel://coatcheck:${PASSWORD}@${hosts}/main`;
}

async function connect(sentinels: readonly { readonly port: number }[]) {
  const started = await startStore({ url: urlOf(sentinels) });
  await untilServing(started.store);
  return started;
}

/** Waits until Coatcheck has polled a Sentinel often enough to have acted on its reply. */
async function untilPolled({ admin }: SampleNode): Promise<void> {
  async function requests(): Promise<number> {
    return Number(/total_commands_processed:(\d+)/.exec(await admin.info("stats"))?.[1]);
  }
  // Each reading counts as a request too.
  let target = (await requests()) + 16;
  await eventually(async () => (await requests()) > (target += 1));
}

async function untilAt({ admin }: SampleNode): Promise<void> {
  await eventually(async () => (await connectionsTo(admin)).length === 3);
}

function warnings(log: CollectedLog, words: string): number {
  return log.entries.filter(({ message }) => message.includes(words)).length;
}

async function startAuthority(sentinels: readonly { readonly port: number }[]) {
  const { api } = await deployment.startAuthorityProcess({
    redisUrl: urlOf(sentinels),
    namespace: "cc:",
  });
  await eventually(() => api.create());
  return api;
}

/** Starts a deployment, and a second primary with its data from before a logout and a login. */
async function startWithOldPrimary(epoch?: number) {
  const primary = await redis.startNode();
  const returned = await redis.startReplica(primary);
  // The Sentinels must not turn the old primary into a replica again.
  await returned.admin.call("ACL", "SETUSER", "sentinel", "-multi", "-slaveof", "-replicaof");
  const first = await addressOf(await startSentinel(primary, epoch));
  const others = [await startSentinel(primary, epoch), await startSentinel(primary, epoch)];
  const running = await startAuthority([first, ...others]);
  const [ended, older] = [await running.create(), await running.create()];
  await primary.admin.set("written", "last");
  await eventually(async () => (await returned.admin.get("written")) === "last");
  await returned.admin.replicaof("NO", "ONE");
  await running.revoke({ target: { $case: "token", value: ended.token } });
  return { primary, returned, first, others, running, ended, older, live: await running.create() };
}

describe("an old primary that returns with its own Sentinel", () => {
  it.each([
    ["hidden", undefined, undefined],
    ["readable", 0, 1],
  ])("is not used with %s epochs", async (_, oldEpoch, newEpoch) => {
    const { returned, first, others, running, ended, live } = await startWithOldPrimary(newEpoch);

    const outdated = await startSentinel(returned, oldEpoch);
    first.redirect(outdated.port);
    await untilPolled(outdated);

    // A new instance has no revocations to replay.
    for (const api of [running, await startAuthority([first, ...others])]) {
      expect((await api.validate(live.token)).outcome).toBe(ValidationOutcome.VALID);
      expect((await api.validate(ended.token)).outcome).toBe(ValidationOutcome.REVOKED);
    }
    expect(await connectionsTo(returned.admin)).toEqual([]);
  });

  it.each([
    ["when the majority returns", false],
    ["before the majority returns", true],
  ])("is left %s, and its revocations are replayed", async (_, isLeftEarly) => {
    const { primary, returned, first, others, running, ended, older, live } =
      await startWithOldPrimary();
    const unreachable = await Promise.all(others.map(addressOf));
    for (const address of unreachable) address.cut();
    const reachable = await addressOf(await startSentinel(returned));
    const misled = await startAuthority([reachable, ...unreachable]);
    await misled.revoke({ target: { $case: "token", value: older.token } });
    expect((await misled.validate(ended.token)).outcome).toBe(ValidationOutcome.VALID);

    if (isLeftEarly) {
      reachable.redirect(first.port);
      await returned.admin.replicaof("127.0.0.1", primary.port);
      // Each of the two instances has three connections.
      await eventually(async () => (await connectionsTo(primary.admin)).length === 6);
    }
    for (const address of unreachable) address.heal();

    await eventually(async () => (await connectionsTo(returned.admin)).length === 0);
    for (const api of [misled, running]) {
      const results = await eventually(() =>
        Promise.all([live, ended, older].map(({ token }) => api.validate(token))),
      );
      const { VALID, REVOKED } = ValidationOutcome;
      expect(results.map(({ outcome }) => outcome)).toEqual([VALID, REVOKED, REVOKED]);
    }
  });
});

describe("a working primary", () => {
  it("is kept without a majority, also after a reconnect, and left for one", async () => {
    const [old, next] = [await redis.startNode(), await redis.startNode()];
    const [behind, ahead] = [await startSentinel(old), await startSentinel(next)];
    const sentinels = [await addressOf(behind), await addressOf(behind), await addressOf(behind)];
    const { store, log } = await connect(sentinels);

    sentinels[0]?.redirect(ahead.port);
    sentinels[1]?.cut();
    sentinels[2]?.cut();
    await eventually(() => warnings(log, "stays with the current primary") > 0);
    await old.admin.call("CLIENT", "KILL", "USER", "coatcheck");
    await store.replicate(await untilServing(store), 100);
    await untilPolled(ahead);
    expect(await connectionsTo(next.admin)).toEqual([]);
    expect(warnings(log, "stays with the current primary")).toBe(1);

    sentinels[1]?.heal();
    sentinels[1]?.redirect(ahead.port);
    await eventually(async () => (await connectionsTo(old.admin)).length === 0);
    await untilServing(store);
  });

  it("is left for a higher epoch, and a majority with a lower one must insist", async () => {
    const [old, next] = [await redis.startNode(), await redis.startNode()];
    const behind = await startSentinel(old, 1);
    const leader = await addressOf(behind);
    const { log } = await connect([await addressOf(behind), await addressOf(behind), leader]);

    leader.redirect((await startSentinel(next, 2)).port);
    await untilAt(next);
    leader.cut();
    await untilPolled(behind);
    await untilPolled(behind);

    expect(await connectionsTo(old.admin)).toEqual([]);
    await untilAt(old);
    expect(warnings(log, "with a lower epoch")).toBe(1);
  });

  it("is left for the only Sentinel in the URL, which is asked for a hidden epoch once", async () => {
    const [old, next] = [await redis.startNode(), await redis.startNode()];
    const only = await addressOf(await startSentinel(old));
    await connect([only]);
    const ahead = await startSentinel(next);

    only.redirect(ahead.port);

    await untilAt(next);
    await ahead.admin.call("ACL", "LOG", "RESET");
    await untilPolled(ahead);
    expect(await ahead.admin.call("ACL", "LOG")).toEqual([]);
  });
});

describe("without a majority", () => {
  it("a starting instance and the doctor connect with a warning", async () => {
    const sentinel = await startSentinel(await redis.startNode());
    const dead = await addressOf(sentinel);
    dead.cut();

    const [{ log }, doctor] = await Promise.all([
      connect([dead, sentinel]),
      runCli(["doctor"], { COATCHECK_REDIS_URL: urlOf([dead, sentinel]) }),
    ]);

    expect(warnings(log, "No majority of the Sentinels")).toBe(1);
    expect(doctor.stdout).toMatch(/ok +role/);
    expect(doctor.stderr).toContain("No majority of the Sentinels");
  });

  it("an unsafely configured Redis still prevents the start", async () => {
    const primary = await redis.startNode();
    await primary.admin.config("SET", "maxmemory-policy", "allkeys-lru");
    const sentinel = await startSentinel(primary);
    const dead = await addressOf(sentinel);
    dead.cut();
    const env = { COATCHECK_REDIS_URL: urlOf([dead, sentinel]), COATCHECK_LISTEN: "127.0.0.1:0" };

    const { code, stderr } = await runCli(["serve"], env);

    expect(code).toBe(4);
    expect(stderr).toContain("eviction-policy");
  });

  it("an instance follows a Sentinel that it has learned of, if those in the URL are lost", async () => {
    const [old, next] = [await redis.startNode(), await redis.startNode()];
    const [listed, learned] = [await redis.startSentinel(old), await redis.startSentinel(old)];
    await eventually(async () =>
      JSON.stringify(await listed.admin.call("SENTINEL", "SENTINELS", "main")).includes(
        '"flags","sentinel"',
      ),
    );
    await connect([listed]);
    await untilPolled(listed);

    old.server.pause();
    await listed.server.kill();
    await learned.admin.call("SENTINEL", "REMOVE", "main");
    await learned.admin.call("SENTINEL", "MONITOR", "main", "127.0.0.1", next.port, 1);

    await eventually(async () => (await connectionsTo(next.admin)).length > 0);
    expect(await connectionsTo(next.admin)).not.toEqual([]);
  });

  it.each<[string, (old: SampleNode, next: SampleNode) => unknown]>([
    ["dead", ({ server }) => server.kill()],
    [
      "frozen",
      ({ server }) => {
        server.pause();
      },
    ],
    ["demoted", ({ admin }, { port }) => admin.replicaof("127.0.0.1", port)],
  ])("an instance leaves a %s primary with a warning", async (_, lose) => {
    const [old, next] = [await redis.startNode(), await redis.startNode()];
    const behind = await startSentinel(old);
    const [dead, alive] = [await addressOf(behind), await addressOf(behind)];
    const { log } = await connect([dead, alive]);

    dead.cut();
    await lose(old, next);
    alive.redirect((await startSentinel(next)).port);

    await untilAt(next);
    expect(warnings(log, "No majority of the Sentinels")).toBe(1);
  });
});
