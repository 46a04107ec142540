import { describe, expect, it } from "vitest";

import {
  batch,
  createBench,
  ended,
  PARTITION,
  rotated,
  SESSION_ID,
  TOKEN,
  yes,
} from "../support/client-harness.js";
import { allPartitionsAt, authorityError } from "../support/fake-transport.js";
import { L_MS, rev, session } from "../support/fixtures.js";

describe("validate", () => {
  it("sends no request for a missing or malformed token", async () => {
    await using bench = await createBench();
    const { client, transport } = bench;

    expect(await client.validate(undefined)).toEqual({ kind: "invalid", outcome: "no-token" });
    expect(await client.validate("")).toEqual({ kind: "invalid", outcome: "no-token" });
    expect(await client.validate("cc1_x")).toEqual({ kind: "invalid", outcome: "malformed" });
    expect(transport.validations).toEqual([]);
  });

  it("asks the authority once, and then serves the token from the cache", async () => {
    await using bench = await createBench();
    await bench.warm();

    expect(await bench.ask()).toMatchObject({ kind: "valid", source: "cache" });
    expect(bench.client.peek(TOKEN)).toMatchObject({ kind: "valid", source: "cache" });
    expect(bench.transport.validations.length).toBe(1);
  });

  it("limits the request's deadline to half of the staleness bound", async () => {
    await using bench = await createBench({ deadlineMs: 60_000 });
    const answer = bench.ask();

    expect(bench.transport.lastValidation.options.deadlineMs).toBe(L_MS / 2);
    bench.transport.lastValidation.reply.reject(authorityError("timeout"));
    expect(await answer).toEqual({ kind: "unavailable", reason: "timeout" });
  });

  it("checks requirements locally, and records no touch if the session fails them", async () => {
    await using bench = await createBench();
    const answer = bench.ask({ requirements: { minAal: 2 } });

    expect(bench.transport.lastValidation.call).toEqual({
      tenantId: "acme",
      token: TOKEN,
      touch: false,
      minRevision: undefined,
    });
    bench.transport.lastValidation.reply.resolve(yes());
    expect(await answer).toEqual({ kind: "invalid", outcome: "insufficient-aal" });
    await bench.clock.advanceAsync(5_000);
    expect(bench.transport.touches).toEqual([]);
  });

  it("applies each caller's own conditions to a shared or cached response (S-18)", async () => {
    await using bench = await createBench();
    const strict = bench.ask({ requirements: { minAal: 2 } });
    const lenient = bench.ask();
    bench.transport.lastValidation.reply.resolve(yes());

    expect(bench.transport.validations.length).toBe(1);
    expect((await strict).kind).toBe("invalid");
    expect((await lenient).kind).toBe("valid");
    expect((await bench.ask({ audienceClientIds: ["app"] })).kind).toBe("invalid");
    expect((await bench.ask({ audienceClientIds: ["web"] })).kind).toBe("valid");
  });

  it("reports a touch later for a caller that shared a request sent with touch: false", async () => {
    await using bench = await createBench();
    const peeking = bench.ask({ touch: false });
    const touching = bench.ask();
    expect(bench.transport.validations.map(({ call }) => call.touch)).toEqual([false]);
    bench.transport.lastValidation.reply.resolve(yes());
    await Promise.all([peeking, touching]);

    await bench.clock.advanceAsync(5_000);

    expect(bench.transport.touches).toMatchObject([[{ sessionId: SESSION_ID, idleForMs: 5_000 }]]);
  });

  it("reports a touch immediately if the idle deadline is within two flush intervals", async () => {
    await using bench = await createBench();
    const answer = bench.ask({ requirements: { minAal: 1 } });
    bench.transport.lastValidation.reply.resolve(yes({ validForMs: 9_000 }));
    await answer;

    expect(bench.transport.touches).toMatchObject([[{ sessionId: SESSION_ID, idleForMs: 0 }]]);
  });

  it("asks the authority near the idle deadline, although the session is cached (S-17)", async () => {
    await using bench = await createBench();
    const first = bench.ask();
    bench.transport.lastValidation.reply.resolve(yes({ validForMs: 10_000 }));
    await first;
    const second = bench.ask();

    expect(bench.transport.validations.length).toBe(2);
    expect(bench.client.peek(TOKEN, { touch: false })).toMatchObject({ source: "cache" });
    bench.transport.lastValidation.reply.resolve(yes());
    await second;
  });

  it("lets one caller abort without affecting others that share the request (S-19)", async () => {
    await using bench = await createBench();
    const controller = new AbortController();
    const given = bench.ask({ signal: controller.signal });
    const patient = bench.ask();
    controller.abort();

    expect(await given).toEqual({ kind: "unavailable", reason: "cancelled" });
    bench.transport.lastValidation.reply.resolve(yes());
    expect((await patient).kind).toBe("valid");
  });

  it("sends a new request after the client's own mutation, instead of sharing an earlier one", async () => {
    await using bench = await createBench();
    const before = bench.ask();
    bench.transport.updateReply = {
      session: session({ sessionId: SESSION_ID }),
      revision: rev(0, 1, PARTITION),
    };
    await bench.client.update(SESSION_ID, { set: { plan: "pro" } });
    const after = bench.ask();

    expect(bench.transport.validations.length).toBe(2);
    for (const { reply: answer } of bench.transport.validations) answer.resolve(yes());
    expect((await before).kind).toBe("valid");
    expect((await after).kind).toBe("valid");
  });

  it("sends a new request after a change event, instead of sharing an earlier one (I10)", async () => {
    await using bench = await createBench();
    const before = bench.ask();
    const { reply: early } = bench.transport.lastValidation;
    bench.transport.emit(batch(0, 1, { ...ended(1), kind: "changed", trigger: "login" }));

    const after = bench.ask();
    expect(bench.transport.validations.length).toBe(2);
    bench.transport.lastValidation.reply.resolve(rotated(1));
    early.resolve(yes({ asOf: rev(0, 1, PARTITION) }));

    expect(await after).toMatchObject({ outcome: "rotated" });
    expect(await before).toMatchObject({ kind: "valid" });
    expect(bench.client.peek(TOKEN)).toBeUndefined();
  });

  it("retries a response that is older than the applied events, up to three attempts", async () => {
    await using bench = await createBench();
    bench.transport.emit(batch(0, 5));
    const answer = bench.ask();
    for (let asked = 1; asked <= 3; asked += 1) {
      expect(bench.transport.validations.length).toBe(asked);
      await bench.respond(yes());
    }

    expect(await answer).toEqual({ kind: "unavailable", reason: "unusable-reply" });
    expect(bench.client.status().counters.discarded).toEqual({ behind: 3 });
  });

  it("neither uses nor caches a response about a session of another tenant (P-103)", async () => {
    await using bench = await createBench();
    const foreign = session({ sessionId: SESSION_ID, tenantId: "globex" });
    const answer = bench.ask();
    for (let asked = 1; asked <= 3; asked += 1) {
      await bench.respond(yes({ session: foreign }));
    }

    expect(await answer).toEqual({ kind: "unavailable", reason: "unusable-reply" });
    expect(bench.client.peek(TOKEN)).toBeUndefined();
    expect(bench.client.status().entries).toBe(0);
  });

  it("returns unavailable if the lease has expired and the authority is unreachable", async () => {
    await using bench = await createBench();
    await bench.warm();
    bench.transport.syncAt = undefined;
    await bench.clock.advanceAsync(2 * L_MS);
    const answer = bench.ask();
    bench.transport.lastValidation.reply.reject(authorityError("unreachable", 250));

    expect(await answer).toEqual({ kind: "unavailable", reason: "unreachable", retryAfterMs: 250 });
    expect(bench.client.status().state).toBe("jeopardy");
  });

  it("returns a stale session to a caller that opted in, and counts and reports it (S-22)", async () => {
    await using bench = await createBench();
    await bench.warm();
    bench.transport.syncAt = undefined;
    await bench.clock.advanceAsync(L_MS + 2_000);
    const opted = bench.ask({ maxStaleOnErrorMs: 30_000 });
    bench.transport.lastValidation.reply.reject(authorityError("unreachable"));

    expect(await opted).toMatchObject({ kind: "stale", session: { sessionId: SESSION_ID } });
    expect(bench.client.status().counters.staleAccepts).toBe(1);
    bench.transport.syncAt = allPartitionsAt(0);
    bench.transport.lastSync.reply.reject(authorityError("unreachable"));
    await bench.clock.advanceAsync(100);
    expect(bench.transport.lastSync.call).toMatchObject({ staleAllowed: true, staleAccepts: 1 });
  });

  it("does not return a stale session if the authority denied this service access", async () => {
    await using bench = await createBench();
    await bench.warm();
    bench.transport.syncAt = undefined;
    await bench.clock.advanceAsync(L_MS + 2_000);
    const answer = bench.ask({ maxStaleOnErrorMs: 30_000 });
    bench.transport.lastValidation.reply.reject(authorityError("caller-not-allowed"));

    expect(await answer).toEqual({ kind: "unavailable", reason: "caller-not-allowed" });
  });

  it("throws for an option that is out of range", async () => {
    await using bench = await createBench();

    await expect(bench.ask({ maxStaleOnErrorMs: 30_001 })).rejects.toThrow(
      "Invalid maxStaleOnErrorMs: expected a number from 0 to 30000 ms; received 30001",
    );
  });

  it("returns too-many-calls if inFlightMax requests are already in flight", async () => {
    await using bench = await createBench({ inFlightMax: 1 });
    const first = bench.ask();
    const second = bench.client.validate(TOKEN, { minRevision: rev(0, 1, PARTITION) });

    expect(await second).toEqual({ kind: "unavailable", reason: "too-many-calls" });
    bench.transport.lastValidation.reply.resolve(yes());
    await first;
    expect(bench.client.status().inFlight).toBe(0);
  });
});
