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
import { authorityError } from "../support/fake-transport.js";
import { L_MS, rev, session } from "../support/fixtures.js";

/** The token family that the authority reports. */
const FAMILY = rev(0, 1, PARTITION);

/** A VALID response for the followed session, as of a log sequence. */
function stillValid(sequence: number): ReturnType<typeof yes> {
  return yes({
    session: undefined,
    asOf: rev(sequence, 1, PARTITION),
    cacheable: true,
    tokenFamily: FAMILY,
  });
}

/** A stream message with only a change event for the session. */
function changed(sequence: number, trigger?: "periodic" | "login"): ReturnType<typeof batch> {
  return batch(sequence - 1, sequence, { ...ended(sequence), kind: "changed", trigger });
}

describe("follow", () => {
  it("aborts with the reason when the session is revoked", async () => {
    await using bench = await createBench();
    const { signal } = bench.client.follow(TOKEN);
    await bench.respond(yes());
    expect(signal.aborted).toBe(false);

    bench.transport.emit(batch(0, 1, ended(1)));
    await bench.clock.advanceAsync(0);

    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "revoked" });
  });

  it("aborts if the recheck after a reset finds the session revoked", async () => {
    await using bench = await createBench();
    const { signal } = bench.client.follow(TOKEN);
    await bench.respond(yes());

    bench.transport.emit(batch(3, 4));
    await bench.clock.advanceAsync(L_MS + 1);
    await bench.respond(
      yes({ outcome: "revoked", session: undefined, asOf: rev(4, 1, PARTITION) }),
    );

    expect(signal.aborted).toBe(true);
  });

  it("stays open across a periodic rotation", async () => {
    await using bench = await createBench();
    const { signal } = bench.client.follow(TOKEN);
    await bench.respond(yes());
    bench.transport.emit(changed(1, "periodic"));
    // An update triggers a recheck after the followed token's grace period.
    bench.transport.emit(changed(2));
    await bench.clock.advanceAsync(0);
    await bench.respond(rotated(2));

    expect(signal.aborted).toBe(false);
  });

  it("aborts on a LOGIN rotation, even after a periodic one", async () => {
    await using bench = await createBench();
    const { signal } = bench.client.follow(TOKEN);
    await bench.respond(yes());
    bench.transport.emit(changed(1, "periodic"));
    bench.transport.emit(changed(2, "login"));
    await bench.clock.advanceAsync(0);
    // A periodic rotation during the recheck does not make the old token valid again.
    bench.transport.emit(changed(3, "periodic"));
    await bench.respond(rotated(3));

    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });

  it("aborts after a reset if the token was rotated for an unknown reason", async () => {
    await using bench = await createBench();
    const { signal } = bench.client.follow(TOKEN);
    await bench.respond(yes());
    bench.transport.emit(changed(1, "periodic"));
    bench.transport.emit(batch(3, 4));
    await bench.clock.advanceAsync(L_MS);
    await bench.respond(rotated(4));

    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });

  it("aborts if a reset may have hidden a rotation, even if a periodic one follows", async () => {
    await using bench = await createBench();
    const { signal } = bench.client.follow(TOKEN);
    await bench.respond(yes());
    bench.transport.emit(batch(3, 4));
    bench.transport.emit(changed(5, "periodic"));
    await bench.clock.advanceAsync(L_MS);
    await bench.respond(rotated(5));

    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });

  it("stays open if the rotation event is the one that issued its token", async () => {
    await using bench = await createBench();
    const { signal } = bench.client.follow(TOKEN);
    // The event of the rotation that issued this token arrives during the first validation.
    bench.transport.emit(changed(1, "login"));
    await bench.respond(yes({ asOf: rev(1, 1, PARTITION) }));
    bench.transport.emit(changed(2, "periodic"));
    bench.transport.emit(changed(3));
    await bench.clock.advanceAsync(0);
    await bench.respond(rotated(3));

    expect(signal.aborted).toBe(false);
  });

  it("never aborts once it is closed", async () => {
    await using bench = await createBench();
    const follow = bench.client.follow(TOKEN);
    await bench.respond(yes());
    follow.close();
    bench.transport.emit(batch(0, 1, ended(1)));
    await bench.clock.advanceAsync(0);

    expect(follow.signal.aborted).toBe(false);
    expect(bench.client.status().followers).toBe(0);
  });

  it("aborts immediately for a malformed token", async () => {
    await using bench = await createBench();

    expect(bench.client.follow("x").signal.reason).toMatchObject({ outcome: "malformed" });
    expect(bench.client.follow(undefined).signal.reason).toMatchObject({ outcome: "no-token" });
  });

  it("rechecks by token family, which survives periodic rotations", async () => {
    await using bench = await createBench();
    const { signal } = bench.client.follow(TOKEN);
    await bench.respond(yes({ tokenFamily: FAMILY }));
    bench.transport.emit(changed(1));
    await bench.clock.advanceAsync(0);

    const { call, reply } = bench.transport.lastValidation;
    expect(call).toMatchObject({
      token: "",
      followed: { sessionId: SESSION_ID, tokenFamily: FAMILY },
      touch: false,
    });
    reply.resolve(stillValid(1));
    await bench.clock.advanceAsync(0);

    expect(signal.aborted).toBe(false);
    expect(bench.client.status().entries).toBe(0);
  });

  it("aborts if neither the token family nor the token is current", async () => {
    await using bench = await createBench();
    const { signal } = bench.client.follow(TOKEN);
    await bench.respond(yes({ tokenFamily: FAMILY }));
    bench.transport.emit(changed(1, "login"));
    await bench.clock.advanceAsync(0);
    await bench.respond(rotated(1));
    expect(bench.transport.lastValidation.call).toMatchObject({ token: TOKEN, touch: false });
    expect(signal.aborted).toBe(false);
    await bench.respond(rotated(1));

    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });

  it("reads the session again at its deadline, measured in the authority's time", async () => {
    await using bench = await createBench();
    bench.clock.stepWall(-3_600_000);
    const authorityMs = 1_800_000_000_000;
    const absoluteExpiresAtMs = authorityMs + 3_600_000;
    const fields = { sessionId: SESSION_ID, absoluteExpiresAtMs };
    const { signal } = bench.client.follow(TOKEN);
    const idle = session({ ...fields, idleExpiresAtMs: authorityMs + 600_000 });
    bench.transport.lastValidation.reply.resolve(yes({ session: idle, validForMs: 600_000 }));
    await bench.clock.advanceAsync(200_000);
    // The session has been used since, so its idle deadline is later.
    bench.transport.storedSession = session({ ...fields, idleExpiresAtMs: authorityMs + 700_000 });
    bench.transport.emit(changed(1, "periodic"));
    bench.transport.emit(changed(2));
    await bench.clock.advanceAsync(0);
    await bench.respond(rotated(2));
    const sent = bench.transport.validations.length;

    await bench.clock.advanceAsync(499_999);
    expect(bench.transport.validations).toHaveLength(sent);
    await bench.clock.advanceAsync(1);

    expect(bench.transport.validations).toHaveLength(sent + 1);
    expect(signal.aborted).toBe(false);
  });

  it("does not derive the authority's time from a response without session data", async () => {
    await using bench = await createBench();
    const authorityMs = 1_800_000_000_000;
    const fields = { sessionId: SESSION_ID, absoluteExpiresAtMs: authorityMs + 3_600_000 };
    const first = session({ ...fields, idleExpiresAtMs: authorityMs + 600_000 });
    bench.client.follow(TOKEN);
    const answer = { session: first, validForMs: 600_000, tokenFamily: FAMILY };
    bench.transport.lastValidation.reply.resolve(yes(answer));
    await bench.clock.advanceAsync(200_000);
    bench.transport.emit(changed(1, "periodic"));
    bench.transport.emit(changed(2));
    await bench.clock.advanceAsync(0);
    // The session has been used since, so it outlives the deadline that the client knows.
    const inFamily = { asOf: rev(2, 1, PARTITION), session: undefined, validForMs: 600_000 };
    await bench.respond(yes({ ...inFamily, tokenFamily: FAMILY }));
    // An older authority instance responds, which does not support token families.
    bench.transport.storedSession = session({ ...fields, idleExpiresAtMs: authorityMs + 800_000 });
    bench.transport.emit(changed(3));
    await bench.clock.advanceAsync(0);
    for (let request = 0; request < 2; request += 1) {
      await bench.respond(rotated(3));
    }
    expect(bench.transport.reads).toHaveLength(1);
    const sent = bench.transport.validations.length;

    await bench.clock.advanceAsync(600_000);

    expect(bench.transport.validations.length).toBeGreaterThan(sent);
  });

  it("does not call GetSession again after permission was denied", async () => {
    await using bench = await createBench();
    bench.transport.storedSession = authorityError("caller-not-allowed");
    const { signal } = bench.client.follow(TOKEN);
    await bench.respond(yes());
    bench.transport.emit(changed(1, "periodic"));
    bench.transport.emit(changed(2));
    for (let elapsedMs = 0; elapsedMs < 32_000; elapsedMs += 1_000) {
      await bench.clock.advanceAsync(0);
      bench.transport.lastValidation.reply.resolve(rotated(2));
      await bench.clock.advanceAsync(1_000);
    }

    expect(signal.reason).toMatchObject({ kind: "unavailable", reason: "caller-not-allowed" });
    expect(bench.transport.reads).toEqual([SESSION_ID]);
  });

  it.each([
    ["10 s behind", -10_000],
    ["an hour ahead", 3_600_000],
    ["the authority's", 0],
  ])(
    "rechecks when valid_for has elapsed, with a wall clock that is %s",
    async (_words, skewMs) => {
      await using bench = await createBench();
      bench.clock.stepWall(skewMs);
      const { signal } = bench.client.follow(TOKEN);
      const nowMs = bench.clock.wallMs() - skewMs;
      const deadlines = { idleExpiresAtMs: nowMs + 20_000, absoluteExpiresAtMs: nowMs + 30_000 };
      const idle = session({ sessionId: SESSION_ID, ...deadlines });
      await bench.clock.advanceAsync(500);
      await bench.respond(yes({ session: idle, validForMs: 20_000 }));

      await bench.clock.advanceAsync(19_499);
      expect(bench.transport.validations).toHaveLength(1);
      await bench.clock.advanceAsync(1);
      expect(bench.transport.validations).toHaveLength(2);
      await bench.respond(yes({ outcome: "expired-idle", session: undefined }));
      expect(signal.reason).toMatchObject({ outcome: "expired-idle" });
    },
  );
});
