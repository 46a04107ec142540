// Redis only: an instance updates a session that it has seen recently without reading it first.

import { createRedisStore } from "#server/store/redis/redis-store.ts";
import { describe, expect, inject, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { freshNamespace } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { PARTITION, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

/** Starts two instances on one namespace, and creates a session that only `holder` has seen. */
async function twoInstances() {
  const shared = { url: inject("redisUrl"), namespace: freshNamespace(), dangerousRedis: true };
  const scripts: string[] = [];
  function meter(name: string): void {
    if (name === "read_session" || name === "update_session") scripts.push(name);
  }
  const { api: holder } = await deployment.startAuthority({
    createStore: (options) => createRedisStore({ ...options, ...shared, meter }),
  });
  const { api: other } = await deployment.startAuthority({
    createStore: (options) => createRedisStore({ ...options, ...shared }),
  });
  const { session } = await holder.create({ attributes: attributes({ a: "1" }) });
  return { holder, other, scripts, sessionId: session?.sessionId ?? "" };
}

function attributes(values: Record<string, string>): Map<string, string> {
  return new Map(Object.entries(values));
}

describe("an update of a held record", () => {
  it("takes one script after a creation, an update or a read", async () => {
    const { holder, other, scripts, sessionId } = await twoInstances();
    const foreign = await other.create();
    await holder.get(foreign.session?.sessionId ?? "");
    scripts.length = 0;

    await holder.update({ sessionId, set: attributes({ b: "2" }) });
    await holder.update({ sessionId, set: attributes({ c: "3" }), expectedVersion: 2n });
    await holder.update({ sessionId: foreign.session?.sessionId ?? "", remove: ["a"] });

    expect(scripts).toEqual(["update_session", "update_session", "update_session"]);
  });

  it("keeps the change that another instance has made since", async () => {
    const { holder, other, sessionId } = await twoInstances();
    await other.update({ sessionId, set: attributes({ b: "2" }) });

    const { session } = await holder.update({ sessionId, set: attributes({ c: "3" }) });

    expect(session?.attributes).toEqual(attributes({ a: "1", b: "2", c: "3" }));
  });

  it("writes a value that only the outdated record still has", async () => {
    const { holder, other, sessionId } = await twoInstances();
    await other.update({ sessionId, set: attributes({ a: "2" }) });

    const { session } = await holder.update({ sessionId, set: attributes({ a: "1" }) });

    expect(session).toMatchObject({ attributes: attributes({ a: "1" }), version: 3n });
  });

  it("accepts an expected version that is newer than the held one", async () => {
    const { holder, other, sessionId } = await twoInstances();
    await other.update({ sessionId, set: attributes({ b: "2" }) });

    const { session } = await holder.update({ sessionId, remove: ["a"], expectedVersion: 2n });

    expect(session).toMatchObject({ attributes: attributes({ b: "2" }), version: 3n });
  });

  it("rejects an expected version that only the held record still has", async () => {
    const { holder, other, sessionId } = await twoInstances();
    await other.update({ sessionId, set: attributes({ b: "2" }) });

    const refusal = await failure(holder.update({ sessionId, remove: ["a"], expectedVersion: 1n }));

    expect(refusal).toMatchObject({ reason: "VERSION_CONFLICT" });
  });

  it("applies the attribute limits to the stored record, not to the held one", async () => {
    const { holder, other, sessionId } = await twoInstances();
    const large = "x".repeat(5_000);
    await holder.update({ sessionId, set: attributes({ b: large }) });
    await other.update({ sessionId, remove: ["b"] });

    await holder.update({ sessionId, set: attributes({ c: large }) });

    const refusal = await failure(holder.update({ sessionId, set: attributes({ d: large }) }));
    expect(refusal.code).toBe("INVALID_ARGUMENT");
  });

  it("fails like any other update if another instance has revoked the session", async () => {
    const { holder, other, sessionId } = await twoInstances();
    await other.revoke({ target: { $case: "sessionId", value: sessionId } });
    const change = { sessionId, set: attributes({ b: "2" }) };

    expect(await failure(holder.update(change))).toEqual(await failure(other.update(change)));
  });
});

describe("the store", () => {
  async function updateHeld(world: World, held: ReturnType<typeof heldBy>): Promise<string> {
    return (await world.update(held, { expectedVersion: held.version, basis: held.basis })).kind;
  }

  function heldBy(world: World, { sessionId }: { readonly sessionId: string }) {
    return world.store.sessions.held?.(sessionId) ?? expect.fail("The record is not held");
  }

  it("refuses a held record whose version now has other data, as after a failover", async () => {
    const { world, harness } = await openWorld();
    const held = heldBy(world, await world.create());
    await harness.redis.hset(harness.keys.session(PARTITION, held.sessionId), "facts", "other");

    expect(await updateHeld(world, held)).toBe("version-conflict");
  });

  it("accepts a held record only in the generation in which it was read", async () => {
    const { world } = await openWorld();
    const session = await world.create();
    await world.openGeneration();

    expect(await updateHeld(world, heldBy(world, session))).toBe("version-conflict");
    await world.store.sessions.read(session.sessionId);
    expect(await updateHeld(world, heldBy(world, session))).toBe("updated");
  });

  it("holds no record of a session that it has revoked", async () => {
    const { world } = await openWorld();
    const session = await world.create();

    await world.revoke(session);
    await world.store.sessions.read(session.sessionId);

    expect(world.store.sessions.held?.(session.sessionId)).toBeUndefined();
  });
});
