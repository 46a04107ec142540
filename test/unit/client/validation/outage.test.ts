// The stale results of the web adapters, beside those of a direct call.

import { type AdapterValidateOptions, OUTAGE_MAX_MS } from "#client/validation/validate-options.ts";
import { describe, expect, it } from "vitest";

import { createHarness, SESSION_ID, TOKEN, validReply } from "../support/client-harness.ts";
import { allPartitionsAt, authorityError, emptySync } from "../support/fake-transport.ts";
import { L_MS } from "../support/fixtures.ts";

type Harness = Awaited<ReturnType<typeof createHarness>>;

const ADAPTER: AdapterValidateOptions = { [OUTAGE_MAX_MS]: 30_000 };

/** Caches the token through an adapter. */
async function start(validForMs = 600_000): Promise<Harness> {
  const harness = await createHarness();
  const result = harness.validate(ADAPTER);
  await harness.respond(validReply({ validForMs }));
  await result;
  return harness;
}

/** Returns the kinds that an adapter and a direct call get if the authority is unreachable. */
async function kindsOnFailure(harness: Harness): Promise<string[]> {
  const results = [harness.validate(ADAPTER), harness.validate({ maxStaleOnErrorMs: 30_000 })];
  harness.transport.lastValidation.reply.reject(authorityError("unreachable"));
  return (await Promise.all(results)).map(({ kind }) => kind);
}

async function openGeneration({ transport, clock }: Harness, generation: number): Promise<void> {
  transport.syncAt = allPartitionsAt(0).map((head) => ({ ...head, generation }));
  await clock.advanceAsync(L_MS);
}

describe("an adapter's stale result (S-22)", () => {
  it("dates from the last Sync before the resets, and no later Sync extends it", async () => {
    await using harness = await start();
    await harness.clock.advanceAsync(60_000);

    await openGeneration(harness, 2);
    await openGeneration(harness, 3);
    expect(await kindsOnFailure(harness)).toEqual(["stale", "unavailable"]);
    await harness.clock.advanceAsync(25_000);
    expect(await kindsOnFailure(harness)).toEqual(["unavailable", "unavailable"]);
  });

  it("ends when the cached session expires", async () => {
    await using harness = await start(20_000);
    harness.transport.syncAt = undefined;

    await harness.clock.advanceAsync(19_999);
    expect(await kindsOnFailure(harness)).toEqual(["stale", "stale"]);
    await harness.clock.advanceAsync(1);
    expect(await kindsOnFailure(harness)).toEqual(["unavailable", "unavailable"]);
  });

  it("is refused once the client knows that caching is stopped", async () => {
    await using harness = await start();
    const { transport, clock } = harness;
    const sync = transport.sync.bind(transport);
    transport.sync = async (...call) => ({ ...(await sync(...call)), maxStalenessMs: 0 });

    await clock.advanceAsync(2 * L_MS);

    expect(await kindsOnFailure(harness)).toEqual(["unavailable", "stale"]);
  });

  it("is refused once a validation has shown that caching is stopped", async () => {
    await using harness = await start();
    harness.transport.syncAt = undefined;
    await harness.clock.advanceAsync(2 * L_MS);

    // The second response may be from an instance that lags.
    for (const maxStalenessMs of [0, L_MS]) {
      const result = harness.validate(ADAPTER);
      await harness.respond({ ...validReply(), maxStalenessMs, cacheable: false });
      await result;
    }

    expect(await kindsOnFailure(harness)).toEqual(["unavailable", "stale"]);
  });

  it("stays refused after an older Sync's response, and returns after a newer one's", async () => {
    await using harness = await start();
    const { transport, clock } = harness;
    const heads = allPartitionsAt(0);
    transport.syncAt = undefined;
    await clock.advanceAsync(2 * L_MS);
    const result = harness.validate(ADAPTER);
    await harness.respond({ ...validReply(), maxStalenessMs: 0, cacheable: false });
    await result;
    await clock.advanceAsync(1);

    for (const { reply } of transport.syncs) reply.resolve(emptySync(heads));
    await clock.advanceAsync(2 * L_MS);
    expect(await kindsOnFailure(harness)).toEqual(["unavailable", "stale"]);

    for (const { reply } of transport.syncs) reply.resolve(emptySync(heads));
    await clock.advanceAsync(2 * L_MS);
    expect(await kindsOnFailure(harness)).toEqual(["stale", "stale"]);
  });

  it.for([
    ["revoked", "unavailable"],
    ["not-found", "stale"],
  ] as const)("after an old primary's response %s is %s", async ([outcome, kind]) => {
    await using harness = await start();
    await openGeneration(harness, 2);
    await harness.clock.advanceAsync(L_MS);

    const result = harness.validate(ADAPTER);
    for (let count = 0; count < 3; count += 1) await harness.respond({ ...validReply(), outcome });

    expect((await result).kind).toBe(kind);
  });

  it("comes from an entry that was fetched again before its idle deadline", async () => {
    await using harness = await createHarness();
    const reply = validReply({ validForMs: 100_000 });
    const session = reply.session && { ...reply.session, idleExpiresAtMs: Date.now() + 100_000 };
    async function fetchSession(): Promise<object> {
      const result = harness.validate(ADAPTER);
      await harness.respond({ ...reply, session });
      return await result;
    }
    await fetchSession();
    await harness.clock.advanceAsync(75_000);
    expect(await harness.validate()).toMatchObject({ source: "cache" });
    expect(await fetchSession()).toMatchObject({ source: "authority" });

    harness.transport.syncAt = undefined;
    await harness.clock.advanceAsync(28_000);

    expect(await kindsOnFailure(harness)).toEqual(["stale", "stale"]);
  });

  it("replaces responses that are all unusable", async () => {
    await using harness = await start();
    await openGeneration(harness, 2);
    await harness.clock.advanceAsync(L_MS);

    const results = [harness.validate(ADAPTER), harness.validate({ maxStaleOnErrorMs: 30_000 })];
    for (let count = 0; count < 3; count += 1) await harness.respond(validReply());

    expect(await Promise.all(results)).toMatchObject([
      { kind: "stale" },
      { reason: "unusable-reply" },
    ]);
  });

  it.for<[string, string, (client: Harness["client"]) => Promise<unknown>]>([
    ["an update", "stale", (client) => client.update(SESSION_ID, { set: { cart: "hat" } })],
    ["a removal", "unavailable", (client) => client.update(SESSION_ID, { remove: ["role"] })],
    ["a periodic rotation", "stale", (client) => client.rotate(TOKEN, { trigger: "periodic" })],
    ["a step-up", "unavailable", (client) => client.rotate(TOKEN, { trigger: "privilege-change" })],
    ["a logout", "unavailable", (client) => client.revoke({ token: TOKEN })],
  ])("after %s with an unknown outcome is %s", async ([, kind, change]) => {
    await using harness = await start();

    await expect(change(harness.client)).rejects.toMatchObject({ applied: "unknown" });

    expect(harness.client.peek(TOKEN)).toBeUndefined();
    expect(await kindsOnFailure(harness)).toEqual([kind, "unavailable"]);
  });
});
