import { describe, expect, it } from "vitest";

import {
  at,
  createCache,
  DIGEST,
  hit,
  L_MS,
  open,
  push,
  range,
  reply,
  rev,
  revoked,
  session,
  SESSION_ID,
  subjectRevoked,
  sync,
  warm,
} from "../support/fixtures.js";

// The lines of the algorithm in docs/protocol on an answer of the authority: when it is used,
// when it is kept, and what overtakes it. `promise.test.ts` says where the others are.

describe("an answer of the authority", () => {
  it("is kept with the age of its question, not of its arrival (F-08)", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    cache.fill(question, { digest: DIGEST, reply: reply() }, at(2_000));

    expect(hit(cache, at(L_MS))).toBe("hit");
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("without a lease is discarded when it is older than the usual L", () => {
    const cache = createCache({ maxStalenessMs: 60_000 });
    const question = cache.beginValidation(SESSION_ID, at(0));
    const ungranted = reply({ maxStalenessMs: 0 });

    expect(cache.checkResponse(question, ungranted, at(3_000)).kind).toBe("accept");
    expect(cache.checkResponse(question, ungranted, at(3_001))).toEqual({
      kind: "discard",
      cause: "too-old",
    });
  });

  it("to a question of minimum revision of another partition is never memory's", () => {
    const cache = createCache();
    open(cache, rev(5));
    warm(cache, { reply: reply({ asOf: rev(5) }) });
    const asked = { sessionId: SESSION_ID, digest: DIGEST, minRevision: rev(1, 1, 3) };

    expect(cache.lookup(asked, at(0)).kind).toBe("miss");
  });

  it("is discarded when it is older than L, by whoever asked or joined", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));

    expect(cache.checkResponse(question, reply(), at(L_MS)).kind).toBe("accept");
    expect(cache.checkResponse(question, reply(), at(L_MS + 1))).toEqual({
      kind: "discard",
      cause: "too-old",
    });
  });

  it("is discarded when it is older than what had been applied when it was asked for (I10)", () => {
    const cache = createCache();
    open(cache, rev(5));
    const question = cache.beginValidation(SESSION_ID, at(0));

    expect(cache.checkResponse(question, reply({ asOf: rev(4) }), at(1))).toEqual({
      kind: "discard",
      cause: "behind",
    });
    expect(cache.checkResponse(question, reply({ asOf: rev(5) }), at(1)).kind).toBe("accept");
    expect(cache.checkResponse(question, reply({ asOf: rev(0, 2) }), at(1)).kind).toBe("accept");
  });

  it("is discarded when it is about another session (S-19)", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    const other = reply({ session: session({ sessionId: "00bbbbbbbbbbbbbbbbbbbbbb" }) });

    expect(cache.checkResponse(question, other, at(0))).toEqual({
      kind: "discard",
      cause: "unusable",
    });
  });

  it("is discarded when it lacks what it takes to check it", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));

    for (const lacking of [{ session: undefined }, { asOf: undefined }, { issued: undefined }]) {
      expect(cache.checkResponse(question, reply(lacking), at(0)).kind).toBe("discard");
    }
  });

  it("does not undo a revocation that overtook it (I2, J-14)", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), revoked(rev(1)));
    cache.fill(question, { digest: DIGEST, reply: reply() }, at(1));

    expect(cache.checkResponse(question, reply(), at(1))).toMatchObject({
      kind: "deny",
      outcome: "revoked",
    });
    expect(cache.size).toBe(0);
  });

  it("does not revive a session in a later generation either (I2)", () => {
    const cache = createCache();
    open(cache, rev(0));
    push(cache, range(0, 1), revoked(rev(1)));
    open(cache, rev(0, 2));
    const question = cache.beginValidation(SESSION_ID, at(0));

    const verdict = cache.checkResponse(question, reply({ asOf: rev(0, 2) }), at(0));

    expect(verdict).toMatchObject({ kind: "deny", outcome: "revoked" });
  });

  it("is denied as rotated where another session took over", () => {
    const cache = createCache();
    open(cache, rev(0));
    push(cache, range(0, 1), revoked(rev(1), { reason: "replaced" }));

    expect(cache.lookup({ sessionId: SESSION_ID, digest: DIGEST }, at(0))).toMatchObject({
      kind: "denied",
      outcome: "rotated",
      ended: { reason: "replaced" },
    });
  });

  it("is not kept below a mark", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), revoked(rev(1), { kind: "changed", trigger: "login" }));

    expect(cache.fill(question, { digest: DIGEST, reply: reply() }, at(1))).toBe("marked");
    expect(hit(cache, at(1))).toBe("miss");
    warm(cache, { reply: reply({ asOf: rev(1) }) });
    expect(hit(cache, at(1))).toBe("hit");
  });

  it("is not kept before the first position, nor from another generation", () => {
    const cache = createCache();
    const early = cache.beginValidation(SESSION_ID, at(0));
    expect(cache.fill(early, { digest: DIGEST, reply: reply() }, at(0))).toBe("no-position");

    open(cache, rev(0));
    const other = cache.beginValidation(SESSION_ID, at(0));
    const later = reply({ asOf: rev(0, 2) });
    expect(cache.fill(other, { digest: DIGEST, reply: later }, at(0))).toBe("other-generation");
    expect(hit(cache, at(0))).toBe("miss");
  });

  it("is not kept where the authority says so", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache, { reply: reply({ cacheable: false }) });

    expect(hit(cache, at(0))).toBe("miss");
  });

  it("drops what was kept when it is a no", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    warm(cache, { reply: reply({ outcome: "expired-idle", session: undefined }) });

    expect(cache.size).toBe(0);
  });

  it("does not replace one to a later question", () => {
    const cache = createCache();
    open(cache, rev(0));
    const earlier = cache.beginValidation(SESSION_ID, at(0));
    warm(cache, { now: at(1_000) });

    expect(cache.fill(earlier, { digest: DIGEST, reply: reply() }, at(1_500))).toBe("newer-answer");
    expect(hit(cache, at(1_000 + L_MS))).toBe("hit");
  });
});

describe("two answers on their way", () => {
  it("leave the one that knows more, whichever was asked for first (I10)", () => {
    const cache = createCache();
    open(cache, rev(0));
    const [first, second] = [
      cache.beginValidation(SESSION_ID, at(0)),
      cache.beginValidation(SESSION_ID, at(0)),
    ];
    cache.fill(first, { digest: DIGEST, reply: reply({ asOf: rev(2) }) }, at(1));

    const refusal = cache.fill(second, { digest: DIGEST, reply: reply({ asOf: rev(1) }) }, at(1));

    expect(refusal).toBe("newer-answer");
  });
});

describe("a forgotten revocation", () => {
  it("leaves a floor below which no answer is kept (F-08)", () => {
    const cache = createCache({ tombstonesMax: 1 });
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    push(
      cache,
      range(0, 2),
      revoked(rev(1)),
      revoked(rev(2), { target: { kind: "session", sessionId: "00bbbbbbbbbbbbbbbbbbbbbb" } }),
    );

    expect(cache.fill(question, { digest: DIGEST, reply: reply() }, at(1))).toBe("below-floor");
    sync(cache, rev(2), at(1_000));
    expect(hit(cache, at(2_000))).toBe("miss");
  });

  it("leaves a floor when it was a mark", () => {
    const cache = createCache({ marksMax: 0 });
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), revoked(rev(1), { kind: "changed", trigger: "login" }));

    expect(cache.fill(question, { digest: DIGEST, reply: reply() }, at(1))).toBe("below-floor");
  });

  it("leaves a floor when it was a cutoff", () => {
    const cache = createCache({ cutoffsMax: 0 });
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), subjectRevoked(rev(1)));

    expect(cache.fill(question, { digest: DIGEST, reply: reply() }, at(1))).toBe("below-floor");
  });
});

describe("an own mutation", () => {
  it("ends the session here before its event arrives", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    cache.applyOwnMutation({
      kind: "revoked",
      sessionId: SESSION_ID,
      revision: rev(1),
      end: { reason: "user-logout", atMs: undefined, initiatingEntity: "user", reasonUser: "" },
    });

    expect(hit(cache, at(1))).toBe("denied");
  });

  it("keeps no answer to a question that was sent before it completed", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    cache.applyOwnMutation({ kind: "changed", sessionId: SESSION_ID, revision: rev(0) });

    expect(cache.isJoinable(question)).toBe(false);
    expect(cache.fill(question, { digest: DIGEST, reply: reply() }, at(1))).toBe("own-mutation");
    expect(hit(cache, at(1))).toBe("miss");
    warm(cache);
    expect(hit(cache, at(1))).toBe("hit");
  });

  it("of unknown effect drops what is kept", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    cache.applyOwnMutation({ kind: "uncertain", sessionId: SESSION_ID });

    expect(hit(cache, at(1))).toBe("miss");
  });

  it("that was forgotten is assumed of every session", () => {
    const cache = createCache({ ownMutationsMax: 0 });
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    cache.applyOwnMutation({ kind: "uncertain", sessionId: "00bbbbbbbbbbbbbbbbbbbbbb" });

    expect(cache.isJoinable(question)).toBe(false);
    expect(cache.isJoinable(cache.beginValidation(SESSION_ID, at(1)))).toBe(true);
  });

  it("on some sessions of a subject drops all of them", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    const question = cache.beginValidation(SESSION_ID, at(0));
    cache.applyOwnMutation({
      kind: "subject-uncertain",
      tenantId: "acme",
      subject: "alice",
      revision: rev(3),
    });

    expect(hit(cache, at(1))).toBe("miss");
    expect(cache.isJoinable(question)).toBe(false);
    expect(cache.fill(question, { digest: DIGEST, reply: reply() }, at(1))).toBe("below-floor");
  });
});
