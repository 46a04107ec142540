// The bounds on the tokens and signed sessions that a gateway retains.

import { IssuedTokens } from "#client/validation/issued-tokens.ts";
import { delegationHeaders } from "@coatcheck/client/http";
import { afterEach, describe, expect, it, vi } from "vitest";

import {
  ADA,
  CALLERS,
  countCalls,
  delegated,
  gateOf,
  UNBOUND,
} from "../../kit/deployment/delegation.ts";
import { CHAIN, SIGNED_HEADER, startSigning } from "../../kit/deployment/signed-sessions.ts";

const KIB = 1_024;

afterEach(() => {
  vi.restoreAllMocks();
});

async function start(clientOptions = {}) {
  const put = vi.spyOn(IssuedTokens.prototype, "put");
  const started = await startSigning();
  const { connect, clock, gateway } = started;
  const client = await connect("gateway", clientOptions);
  const admit = gateOf(client, { clock });
  let subjects = 0;
  async function pass(count: number, bytes = KIB) {
    const users = [];
    for (let index = 0; index < count; index += 1) {
      const attributes = { notes: "x".repeat(bytes) };
      const user = await gateway.create({ ...ADA, subject: `user-${(subjects += 1)}`, attributes });
      await delegationHeaders(await admit(user.token), CHAIN);
      users.push(user);
    }
    return users;
  }
  function bytes() {
    return (put.mock.contexts[0] as IssuedTokens).bytes;
  }
  return { ...started, client, admit, pass, bytes };
}

describe("a gateway's tokens", () => {
  it("share cacheBytesMax with its cached sessions, and the newest of both stay", async () => {
    const { authority, client, admit, pass, bytes } = await start({ cacheBytesMax: 64 * KIB });

    const users = await pass(100, 500);

    const total = bytes() + client.status().entries * (500 + "notes".length);
    expect(total).toBeLessThanOrEqual(64 * KIB);
    expect(total).toBeGreaterThan(60 * KIB);
    const before = await countCalls(authority);
    for (const { token } of users.slice(-10))
      expect((await delegationHeaders(await admit(token), CHAIN))[SIGNED_HEADER]).toMatch(/^ccs1_/);
    expect(await countCalls(authority)).toBe(before);
  });

  it("are counted with their signed sessions", async () => {
    const { admit, pass, bytes } = await start();
    const [user] = await pass(1, 500);

    const headers = await delegationHeaders(await admit(user.token), CHAIN);

    expect(bytes()).toBeGreaterThan(
      800 + headers["authorization"].length + headers[SIGNED_HEADER].length,
    );
  });

  it("are not starved by large sessions", async () => {
    const { admit, pass, exchanges } = await start({ cacheBytesMax: 64 * KIB });
    const users = await pass(40, 4_000);
    const before = await exchanges();

    for (const { token } of users.slice(-5)) await delegationHeaders(await admit(token), CHAIN);

    expect(await exchanges()).toBe(before);
  });

  it("do not push a session that is in use out of the cache", async () => {
    const { client, gateway, pass } = await start({ cacheBytesMax: 128 * KIB });
    const { token } = await gateway.create({ ...ADA, attributes: { notes: "x".repeat(4_000) } });
    await client.validate(token, UNBOUND);

    for (let count = 0; count < 150; count += 1) {
      await pass(1, 4_000);
      expect(await client.validate(token, UNBOUND)).toMatchObject({ source: "cache" });
    }
  });

  it("stay while they are in use", async () => {
    const { authority, admit, pass } = await start({ cacheBytesMax: 64 * KIB });
    const [active] = await pass(1, 10);
    const first = await delegationHeaders(await admit(active.token), CHAIN);
    const before = await countCalls(authority);

    for (let count = 0; count < 10; count += 1) {
      await pass(10, 10);
      expect(await delegationHeaders(await admit(active.token), CHAIN)).toEqual(first);
    }

    expect(await countCalls(authority)).toBe(before + 100);
  });

  it("leave the count when cacheEntriesMax evicts them, or a newer one replaces them", async () => {
    const { admit, pass, bytes } = await start({ cacheEntriesMax: 1 });
    await pass(1, 500);
    const one = bytes();

    const users = await pass(5, 500);
    await (await admit(users[4].token)).update({ set: { notes: "y".repeat(500) } });

    expect(bytes()).toBeGreaterThan(one - 50);
    expect(bytes()).toBeLessThan(one + 50);
  });

  it.each(["session", "subject", "tenant"] as const)(
    "are dropped after a revocation of their %s",
    async (target) => {
      const { gateway, clock, pass, bytes, reconfigure } = await start();
      const roles = [...CALLERS.gateway.roles, "admin"];
      reconfigure(undefined, Object.values({ ...CALLERS, gateway: { ...CALLERS.gateway, roles } }));
      const [user] = await pass(1);
      await clock.advance(5_000);
      expect(bytes()).toBeGreaterThan(0);

      if (target === "session") await gateway.revoke({ token: user.token });
      else if (target === "subject") await gateway.revokeSubject("user-1");
      else await gateway.revokeTenant();
      await clock.advance(2_500);

      expect(bytes()).toBe(0);
    },
  );

  it("are dropped when they can no longer be reused", async () => {
    const { client, clock, pass, bytes } = await start();
    const [user] = await pass(1);
    const headerBytes = bytes();
    await delegated(client, user.token, { lifetimeMs: 600_000 });
    expect(bytes()).toBeGreaterThan(headerBytes);

    await clock.advance(62_000);
    expect(bytes()).toBe(headerBytes);

    await clock.advance(3_600_000);
    expect(bytes()).toBe(0);
  });
});
