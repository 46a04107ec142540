// Encrypted attributes and key rotation on a real Redis (S-58).

import { createRedisStore } from "#server/store/redis/redis-store.ts";
import * as fc from "fast-check";
import { describe, expect, inject, it } from "vitest";

import type { SessionApi } from "../../kit/clients/session-api.ts";
import { keyedConfiguration, type Keys } from "../../kit/deployment/encryption-keys.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { startChild } from "../../kit/process/child.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { SEED } from "../../kit/random/seed.ts";
import { scanKeys } from "../../kit/redis/harness.ts";
import { boundStore } from "../../kit/store/wrapped-store.ts";
import { startHarness } from "./fixtures.ts";

const url = inject("redisUrl");
const CANARY = "canary/";
const RECORDS = 48;

const text = fc.string({ unit: "binary", maxLength: 100, size: "max" });
const attributes = fc
  .array(
    fc.tuple(
      fc.nat(9).map((number) => `${CANARY}${number}`),
      text,
    ),
  )
  .map((entries) => new Map(entries));
const record = fc.record({
  first: attributes,
  updates: fc.array(attributes, { maxLength: 3 }),
  isRevoked: fc.boolean(),
});

async function start(keys: Keys, beforeRewrite?: (sessionId: string) => Promise<void>) {
  const { namespace, redis } = await startHarness();
  const authority = await deployment.startAuthority({
    configuration: keyedConfiguration(deployment, keys),
    createStore: (options) => {
      const store = createRedisStore({ ...options, url, namespace, dangerousRedis: true });
      const rewrite: typeof store.sessions.rewrite = async (command) => {
        await beforeRewrite?.(command.sessionId);
        return await store.sessions.rewrite(command);
      };
      return { ...boundStore(store), sessions: { ...store.sessions, rewrite } };
    },
  });
  async function stored(): Promise<string> {
    const records = (await scanKeys(redis, namespace)).filter((key) => key.includes(":s:"));
    return (await Promise.all(records.map((key) => redis.hvals(key)))).join();
  }
  const { api, address, reconfigure } = authority;
  return { api, address, reconfigure, namespace, redis, stored };
}

/** Creates the records of a seed, and returns a function that reads all their state. */
async function fill(api: SessionApi, seed: number) {
  const sessions: { sessionId: string; token: string }[] = [];
  for (const { first, updates, isRevoked } of await fc.sample(record, {
    seed,
    numRuns: RECORDS / 2,
  })) {
    const { session, token } = await api.create({
      subject: `${seed}/${sessions.length}`,
      attributes: first,
    });
    const sessionId = session?.sessionId ?? "";
    for (const set of updates) {
      await api.update({
        sessionId,
        set,
        remove: [...first.keys()].filter((key) => !set.has(key)),
      });
    }
    if (isRevoked) await api.revoke({ target: { $case: "token", value: token } });
    sessions.push({ sessionId, token });
  }
  return async () => {
    const states = [];
    for (const { sessionId, token } of sessions) {
      const { session, history } = await api.get(sessionId, { includeHistory: true });
      const versions = [session, ...(history?.entries ?? []), (await api.validate(token)).session];
      expect(history?.entries).toHaveLength(Math.min(2, Number(session?.version) - 1));
      states.push(versions.map((each) => [each?.version, each?.attributes]));
    }
    return states;
  };
}

describe("an encrypted record", () => {
  it("has no plaintext attribute, and a version that older scripts cannot read", async () => {
    const { api, stored } = await start({ ids: ["a"], write: "a" });

    await api.create({ attributes: new Map([[CANARY, CANARY]]) });

    expect(await stored()).not.toContain(CANARY);
    expect((await stored()).split(",")).toContain("e1");
  });

  it("leaves no digest by which a guess at its attributes could be checked", async () => {
    const { api, redis, namespace } = await start({ ids: ["a"], write: "a" });

    for (const requestId of ["one", "one", "another"]) {
      const creation = { requestId, retrySecret: Buffer.alloc(32, 1) };
      const { session } = await api.create({ ...creation, attributes: new Map([[CANARY, "1"]]) });
      const sessionId = session?.sessionId ?? "";
      await api.update({ sessionId, requestId, set: new Map([[CANARY, "2"]]) });
    }

    const requests = (await scanKeys(redis, namespace)).filter((key) => key.includes("}:r:"));
    const digests = (await redis.mget(requests)).map((lines) => lines?.split("\n")[1]);
    expect([digests.length, new Set(digests).size]).toEqual([4, 4]);
  });
});

describe("random records", () => {
  it("have the same state with and without encryption, before and after a key rotation killed midway", async () => {
    let rewrites = 0;
    const plain = await start({ ids: [] });
    const keyed = await start({ ids: [] }, async () => {
      rewrites += 1;
      if (rewrites !== RECORDS / 2) return;
      await killed.kill("SIGKILL");
      throw new Error("The instance stops here too");
    });
    const expected = [
      await (await fill(plain.api, SEED))(),
      await (await fill(plain.api, SEED + 1))(),
    ];
    const unencrypted = await fill(keyed.api, SEED);
    keyed.reconfigure(keyedConfiguration(deployment, { ids: ["old-key"], write: "old-key" }));
    const encrypted = await fill(keyed.api, SEED + 1);
    async function compare(): Promise<void> {
      expect([await unencrypted(), await encrypted()]).toEqual(expected);
    }
    await compare();
    keyed.reconfigure(
      keyedConfiguration(deployment, { ids: ["old-key", "new-key"], write: "new-key" }),
    );
    const args = ["--target", keyed.address, "--json", "sessions", "reencrypt", "--to", "new-key"];

    const killed = startChild("server/src/cli/coatcheck.ts", { args });
    expect(await killed.exited).toMatchObject({ signal: "SIGKILL" });

    expect(await keyed.stored()).toMatch(/old-key|canary/);
    expect(await keyed.stored()).toContain("new-key");
    await compare();
    const cursor = /--resume (\S+)/.exec(killed.stderr)?.[1] ?? "";
    expect(await runCli([...args, "--resume", cursor])).toMatchObject({ code: 0 });
    keyed.reconfigure(keyedConfiguration(deployment, { ids: ["new-key"], write: "new-key" }));
    await compare();
    expect(await keyed.stored()).not.toMatch(/old-key|canary/);
  });
});
