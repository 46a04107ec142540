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
import { authorityError } from "../support/fake-transport.ts";
import { L_MS, rev, session } from "../support/fixtures.ts";

/** The token family that the authority reports. */
const FAMILY = rev(0, 1, PARTITION);

/** A VALID response for the followed session, as of a log sequence. */
function stillValid(sequence: number): ReturnType<typeof validReply> {
  return validReply({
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
    await using harness = await createHarness();
    const { signal } = harness.client.follow(TOKEN);
    await harness.respond(validReply());
    expect(signal.aborted).toBe(false);

    harness.transport.emit(batch(0, 1, ended(1)));
    await harness.clock.advanceAsync(0);

    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "revoked" });
  });

  it("aborts if the recheck after a reset finds the session revoked", async () => {
    await using harness = await createHarness();
    const { signal } = harness.client.follow(TOKEN);
    await harness.respond(validReply());

    harness.transport.emit(batch(3, 4));
    await harness.clock.advanceAsync(L_MS + 1);
    await harness.respond(
      validReply({ outcome: "revoked", session: undefined, asOf: rev(4, 1, PARTITION) }),
    );

    expect(signal.aborted).toBe(true);
  });

  it("reports attributes that changed during a gap in the stream", async () => {
    await using harness = await createHarness();
    const roles: unknown[] = [];
    function reply(role: string, sequence: number) {
      const data = session({ sessionId: SESSION_ID, attributes: new Map([["role", role]]) });
      return validReply({ session: data, tokenFamily: FAMILY, asOf: rev(sequence, 1, PARTITION) });
    }
    harness.client.follow(TOKEN, { onAttributes: (each) => roles.push(each?.get("role")) });
    await harness.respond(reply("admin", 0));

    harness.transport.emit(batch(3, 4));
    await harness.clock.advanceAsync(L_MS + 1);
    await harness.respond(reply("guest", 4));

    expect(roles).toEqual(["admin", "guest"]);
  });

  it("stays open across a periodic rotation", async () => {
    await using harness = await createHarness();
    const { signal } = harness.client.follow(TOKEN);
    await harness.respond(validReply());
    harness.transport.emit(changed(1, "periodic"));
    // An update triggers a recheck after the followed token's grace period.
    harness.transport.emit(changed(2));
    await harness.clock.advanceAsync(0);
    await harness.respond(rotated(2));

    expect(signal.aborted).toBe(false);
  });

  it("aborts on a LOGIN rotation, even after a periodic one", async () => {
    await using harness = await createHarness();
    const { signal } = harness.client.follow(TOKEN);
    await harness.respond(validReply());
    harness.transport.emit(changed(1, "periodic"));
    harness.transport.emit(changed(2, "login"));
    await harness.clock.advanceAsync(0);
    // A periodic rotation during the recheck does not make the old token valid again.
    harness.transport.emit(changed(3, "periodic"));
    await harness.respond(rotated(3));

    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });

  it("aborts after a reset if the token was rotated for an unknown reason", async () => {
    await using harness = await createHarness();
    const { signal } = harness.client.follow(TOKEN);
    await harness.respond(validReply());
    harness.transport.emit(changed(1, "periodic"));
    harness.transport.emit(batch(3, 4));
    await harness.clock.advanceAsync(L_MS);
    await harness.respond(rotated(4));

    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });

  it("aborts if a reset may have hidden a rotation, even if a periodic one follows", async () => {
    await using harness = await createHarness();
    const { signal } = harness.client.follow(TOKEN);
    await harness.respond(validReply());
    harness.transport.emit(batch(3, 4));
    harness.transport.emit(changed(5, "periodic"));
    await harness.clock.advanceAsync(L_MS);
    await harness.respond(rotated(5));

    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });

  it("stays open if the rotation event is the one that issued its token", async () => {
    await using harness = await createHarness();
    const { signal } = harness.client.follow(TOKEN);
    // The event of the rotation that issued this token arrives during the first validation.
    harness.transport.emit(changed(1, "login"));
    await harness.respond(validReply({ asOf: rev(1, 1, PARTITION) }));
    harness.transport.emit(changed(2, "periodic"));
    harness.transport.emit(changed(3));
    await harness.clock.advanceAsync(0);
    await harness.respond(rotated(3));

    expect(signal.aborted).toBe(false);
  });

  it("never aborts once it is closed", async () => {
    await using harness = await createHarness();
    const follow = harness.client.follow(TOKEN);
    await harness.respond(validReply());
    follow.close();
    harness.transport.emit(batch(0, 1, ended(1)));
    await harness.clock.advanceAsync(0);

    expect(follow.signal.aborted).toBe(false);
    expect(harness.client.status().followers).toBe(0);
  });

  it("aborts immediately for a malformed token", async () => {
    await using harness = await createHarness();

    expect(harness.client.follow("x").signal.reason).toMatchObject({ outcome: "malformed" });
    expect(harness.client.follow(undefined).signal.reason).toMatchObject({ outcome: "no-token" });
  });

  it("rechecks by token family, which survives periodic rotations", async () => {
    await using harness = await createHarness();
    const { signal } = harness.client.follow(TOKEN);
    await harness.respond(validReply({ tokenFamily: FAMILY }));
    harness.transport.emit(changed(1));
    await harness.clock.advanceAsync(0);

    const { call, reply } = harness.transport.lastValidation;
    expect(call).toMatchObject({
      token: "",
      followed: { sessionId: SESSION_ID, tokenFamily: FAMILY },
      touch: false,
    });
    reply.resolve(stillValid(1));
    await harness.clock.advanceAsync(0);

    expect(signal.aborted).toBe(false);
    expect(harness.client.status().entries).toBe(0);
  });

  it("aborts if neither the token family nor the token is current", async () => {
    await using harness = await createHarness();
    const { signal } = harness.client.follow(TOKEN);
    await harness.respond(validReply({ tokenFamily: FAMILY }));
    harness.transport.emit(changed(1, "login"));
    await harness.clock.advanceAsync(0);
    await harness.respond(rotated(1));
    expect(harness.transport.lastValidation.call).toMatchObject({ token: TOKEN, touch: false });
    expect(signal.aborted).toBe(false);
    await harness.respond(rotated(1));

    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });

  it("reads the session again at its deadline, measured in the authority's time", async () => {
    await using harness = await createHarness();
    harness.clock.stepWall(-3_600_000);
    const authorityMs = 1_800_000_000_000;
    const absoluteExpiresAtMs = authorityMs + 3_600_000;
    const fields = { sessionId: SESSION_ID, absoluteExpiresAtMs };
    const { signal } = harness.client.follow(TOKEN);
    const idle = session({ ...fields, idleExpiresAtMs: authorityMs + 600_000 });
    harness.transport.lastValidation.reply.resolve(
      validReply({ session: idle, validForMs: 600_000 }),
    );
    await harness.clock.advanceAsync(200_000);
    // The session has been used since, so its idle deadline is later.
    harness.transport.storedSession = session({
      ...fields,
      idleExpiresAtMs: authorityMs + 700_000,
    });
    harness.transport.emit(changed(1, "periodic"));
    harness.transport.emit(changed(2));
    await harness.clock.advanceAsync(0);
    await harness.respond(rotated(2));
    const sent = harness.transport.validations.length;

    await harness.clock.advanceAsync(499_999);
    expect(harness.transport.validations).toHaveLength(sent);
    await harness.clock.advanceAsync(1);

    expect(harness.transport.validations).toHaveLength(sent + 1);
    expect(signal.aborted).toBe(false);
  });

  it("does not derive the authority's time from a response without session data", async () => {
    await using harness = await createHarness();
    const authorityMs = 1_800_000_000_000;
    const fields = { sessionId: SESSION_ID, absoluteExpiresAtMs: authorityMs + 3_600_000 };
    const first = session({ ...fields, idleExpiresAtMs: authorityMs + 600_000 });
    harness.client.follow(TOKEN);
    const response = { session: first, validForMs: 600_000, tokenFamily: FAMILY };
    harness.transport.lastValidation.reply.resolve(validReply(response));
    await harness.clock.advanceAsync(200_000);
    harness.transport.emit(changed(1, "periodic"));
    harness.transport.emit(changed(2));
    await harness.clock.advanceAsync(0);
    // The session has been used since, so it outlives the deadline that the client knows.
    const inFamily = { asOf: rev(2, 1, PARTITION), session: undefined, validForMs: 600_000 };
    await harness.respond(validReply({ ...inFamily, tokenFamily: FAMILY }));
    // The record has lost its token family.
    harness.transport.storedSession = session({
      ...fields,
      idleExpiresAtMs: authorityMs + 800_000,
    });
    harness.transport.emit(changed(3));
    await harness.clock.advanceAsync(0);
    for (let request = 0; request < 2; request += 1) {
      await harness.respond(rotated(3));
    }
    expect(harness.transport.reads).toHaveLength(1);
    const sent = harness.transport.validations.length;

    await harness.clock.advanceAsync(600_000);

    expect(harness.transport.validations.length).toBeGreaterThan(sent);
  });

  it("does not call GetSession again after permission was denied", async () => {
    await using harness = await createHarness();
    harness.transport.storedSession = authorityError("caller-not-allowed");
    const { signal } = harness.client.follow(TOKEN);
    await harness.respond(validReply());
    harness.transport.emit(changed(1, "periodic"));
    harness.transport.emit(changed(2));
    for (let elapsedMs = 0; elapsedMs < 32_000; elapsedMs += 1_000) {
      await harness.clock.advanceAsync(0);
      harness.transport.lastValidation.reply.resolve(rotated(2));
      await harness.clock.advanceAsync(1_000);
    }

    expect(signal.reason).toMatchObject({ kind: "unavailable", reason: "caller-not-allowed" });
    expect(harness.transport.reads).toEqual([SESSION_ID]);
  });

  it.each([
    ["10 s behind", -10_000],
    ["an hour ahead", 3_600_000],
    ["the authority's", 0],
  ])(
    "rechecks when valid_for has elapsed, with a wall clock that is %s",
    async (_words, skewMs) => {
      await using harness = await createHarness();
      harness.clock.stepWall(skewMs);
      const { signal } = harness.client.follow(TOKEN);
      const nowMs = harness.clock.wallMs() - skewMs;
      const deadlines = { idleExpiresAtMs: nowMs + 20_000, absoluteExpiresAtMs: nowMs + 30_000 };
      const idle = session({ sessionId: SESSION_ID, ...deadlines });
      await harness.clock.advanceAsync(500);
      await harness.respond(validReply({ session: idle, validForMs: 20_000 }));

      await harness.clock.advanceAsync(19_499);
      expect(harness.transport.validations).toHaveLength(1);
      await harness.clock.advanceAsync(1);
      expect(harness.transport.validations).toHaveLength(2);
      await harness.respond(validReply({ outcome: "expired-idle", session: undefined }));
      expect(signal.reason).toMatchObject({ outcome: "expired-idle" });
    },
  );
});
