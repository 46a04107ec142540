import { describe, expect, it } from "vitest";

import {
  batch,
  createHarness,
  ended,
  PARTITION,
  rotated,
  SESSION_ID,
  TOKEN,
  validReply,
} from "../support/client-harness.ts";
import { allPartitionsAt, authorityError } from "../support/fake-transport.ts";
import { L_MS, rev, session } from "../support/fixtures.ts";

describe("validate", () => {
  it("sends no request for a missing or malformed token", async () => {
    await using harness = await createHarness();
    const { client, transport } = harness;

    expect(await client.validate(undefined)).toEqual({ kind: "invalid", outcome: "no-token" });
    expect(await client.validate("")).toEqual({ kind: "invalid", outcome: "no-token" });
    expect(await client.validate("cc1_x")).toEqual({ kind: "invalid", outcome: "malformed" });
    expect(transport.validations).toEqual([]);
  });

  it("asks the authority once, and then serves the token from the cache", async () => {
    await using harness = await createHarness();
    await harness.warm();

    expect(await harness.validate()).toMatchObject({ kind: "valid", source: "cache" });
    expect(harness.client.peek(TOKEN)).toMatchObject({ kind: "valid", source: "cache" });
    expect(harness.transport.validations.length).toBe(1);
  });

  it("limits the request's deadline to half of the staleness bound", async () => {
    await using harness = await createHarness({ deadlineMs: 60_000 });
    const result = harness.validate();

    expect(harness.transport.lastValidation.options.deadlineMs).toBe(L_MS / 2);
    harness.transport.lastValidation.reply.reject(authorityError("timeout"));
    expect(await result).toEqual({ kind: "unavailable", reason: "timeout" });
  });

  it("checks requirements locally, and records no touch if the session fails them", async () => {
    await using harness = await createHarness();
    const result = harness.validate({ requirements: { minAal: 2 } });

    expect(harness.transport.lastValidation.call).toEqual({
      tenantId: "acme",
      token: TOKEN,
      touch: false,
      minRevision: undefined,
    });
    harness.transport.lastValidation.reply.resolve(validReply());
    expect(await result).toEqual({ kind: "invalid", outcome: "insufficient-aal" });
    await harness.clock.advanceAsync(5_000);
    expect(harness.transport.touches).toEqual([]);
  });

  it("applies each caller's own conditions to a shared or cached response (S-18)", async () => {
    await using harness = await createHarness();
    const strict = harness.validate({ requirements: { minAal: 2 } });
    const lenient = harness.validate();
    harness.transport.lastValidation.reply.resolve(validReply());

    expect(harness.transport.validations.length).toBe(1);
    expect((await strict).kind).toBe("invalid");
    expect((await lenient).kind).toBe("valid");
    expect((await harness.validate({ audienceClientIds: ["app"] })).kind).toBe("invalid");
    expect((await harness.validate({ audienceClientIds: ["web"] })).kind).toBe("valid");
  });

  it("reports a touch later for a caller that shared a request sent with touch: false", async () => {
    await using harness = await createHarness();
    const peeking = harness.validate({ touch: false });
    const touching = harness.validate();
    expect(harness.transport.validations.map(({ call }) => call.touch)).toEqual([false]);
    harness.transport.lastValidation.reply.resolve(validReply());
    await Promise.all([peeking, touching]);

    await harness.clock.advanceAsync(5_000);

    expect(harness.transport.touches).toMatchObject([
      [{ sessionId: SESSION_ID, idleForMs: 5_000 }],
    ]);
  });

  it("reports a touch immediately if the idle deadline is within two flush intervals", async () => {
    await using harness = await createHarness();
    const result = harness.validate({ requirements: { minAal: 1 } });
    harness.transport.lastValidation.reply.resolve(validReply({ validForMs: 9_000 }));
    await result;

    expect(harness.transport.touches).toMatchObject([[{ sessionId: SESSION_ID, idleForMs: 0 }]]);
  });

  it("asks the authority near the idle deadline, although the session is cached (S-17)", async () => {
    await using harness = await createHarness();
    const first = harness.validate();
    harness.transport.lastValidation.reply.resolve(validReply({ validForMs: 10_000 }));
    await first;
    const second = harness.validate();

    expect(harness.transport.validations.length).toBe(2);
    expect(harness.client.peek(TOKEN, { touch: false })).toMatchObject({ source: "cache" });
    harness.transport.lastValidation.reply.resolve(validReply());
    await second;
  });

  it("lets one caller abort without affecting others that share the request (S-19)", async () => {
    await using harness = await createHarness();
    const controller = new AbortController();
    const aborted = harness.validate({ signal: controller.signal });
    const patient = harness.validate();
    controller.abort();

    expect(await aborted).toEqual({ kind: "unavailable", reason: "cancelled" });
    harness.transport.lastValidation.reply.resolve(validReply());
    expect((await patient).kind).toBe("valid");
  });

  it("sends a new request after the client's own mutation, instead of sharing an earlier one", async () => {
    await using harness = await createHarness();
    const before = harness.validate();
    harness.transport.updateReply = {
      session: session({ sessionId: SESSION_ID }),
      revision: rev(0, 1, PARTITION),
    };
    await harness.client.update(SESSION_ID, { set: { plan: "pro" } });
    const after = harness.validate();

    expect(harness.transport.validations.length).toBe(2);
    for (const { reply: result } of harness.transport.validations) result.resolve(validReply());
    expect((await before).kind).toBe("valid");
    expect((await after).kind).toBe("valid");
  });

  it("sends a new request after a change event, instead of sharing an earlier one (I10)", async () => {
    await using harness = await createHarness();
    const before = harness.validate();
    const { reply: early } = harness.transport.lastValidation;
    harness.transport.emit(batch(0, 1, { ...ended(1), kind: "changed", trigger: "login" }));

    const after = harness.validate();
    expect(harness.transport.validations.length).toBe(2);
    harness.transport.lastValidation.reply.resolve(rotated(1));
    early.resolve(validReply({ asOf: rev(0, 1, PARTITION) }));

    expect(await after).toMatchObject({ outcome: "rotated" });
    expect(await before).toMatchObject({ kind: "valid" });
    expect(harness.client.peek(TOKEN)).toBeUndefined();
  });

  it("retries a response that is older than the applied events, up to three attempts", async () => {
    await using harness = await createHarness();
    harness.transport.emit(batch(0, 5));
    const result = harness.validate();
    for (let attempt = 1; attempt <= 3; attempt += 1) {
      expect(harness.transport.validations.length).toBe(attempt);
      await harness.respond(validReply());
    }

    expect(await result).toEqual({ kind: "unavailable", reason: "unusable-reply" });
    expect(harness.client.status().counters.discarded).toEqual({ behind: 3 });
  });

  it("neither uses nor caches a response about a session of another tenant (P-103)", async () => {
    await using harness = await createHarness();
    const foreign = session({ sessionId: SESSION_ID, tenantId: "globex" });
    const result = harness.validate();
    for (let attempt = 1; attempt <= 3; attempt += 1) {
      await harness.respond(validReply({ session: foreign }));
    }

    expect(await result).toEqual({ kind: "unavailable", reason: "unusable-reply" });
    expect(harness.client.peek(TOKEN)).toBeUndefined();
    expect(harness.client.status().entries).toBe(0);
  });

  it("returns unavailable if the lease has expired and the authority is unreachable", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.syncAt = undefined;
    await harness.clock.advanceAsync(2 * L_MS);
    const result = harness.validate();
    harness.transport.lastValidation.reply.reject(authorityError("unreachable", 250));

    expect(await result).toEqual({ kind: "unavailable", reason: "unreachable", retryAfterMs: 250 });
    expect(harness.client.status().state).toBe("jeopardy");
  });

  it("returns a stale session to a caller that opted in, and counts and reports it (S-22)", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.syncAt = undefined;
    await harness.clock.advanceAsync(L_MS + 2_000);
    const opted = harness.validate({ maxStaleOnErrorMs: 30_000 });
    harness.transport.lastValidation.reply.reject(authorityError("unreachable"));

    expect(await opted).toMatchObject({ kind: "stale", session: { sessionId: SESSION_ID } });
    expect(harness.client.status().counters.staleAccepts).toBe(1);
    harness.transport.syncAt = allPartitionsAt(0);
    harness.transport.lastSync.reply.reject(authorityError("unreachable"));
    await harness.clock.advanceAsync(100);
    expect(harness.transport.lastSync.call).toMatchObject({ staleAllowed: true, staleAccepts: 1 });
  });

  it("does not return a stale session if the authority denied this service access", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.transport.syncAt = undefined;
    await harness.clock.advanceAsync(L_MS + 2_000);
    const result = harness.validate({ maxStaleOnErrorMs: 30_000 });
    harness.transport.lastValidation.reply.reject(authorityError("caller-not-allowed"));

    expect(await result).toEqual({ kind: "unavailable", reason: "caller-not-allowed" });
  });

  it("throws for an option that is out of range", async () => {
    await using harness = await createHarness();

    await expect(harness.validate({ maxStaleOnErrorMs: 30_001 })).rejects.toThrow(
      "Invalid maxStaleOnErrorMs: expected a number from 0 to 30000 ms; received 30001",
    );
  });

  it("returns too-many-calls if inFlightMax requests are already in flight", async () => {
    await using harness = await createHarness({ inFlightMax: 1 });
    const first = harness.validate();
    const second = harness.client.validate(TOKEN, { minRevision: rev(0, 1, PARTITION) });

    expect(await second).toEqual({ kind: "unavailable", reason: "too-many-calls" });
    harness.transport.lastValidation.reply.resolve(validReply());
    await first;
    expect(harness.client.status().inFlight).toBe(0);
  });
});
