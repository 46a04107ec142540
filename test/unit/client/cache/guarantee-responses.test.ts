import { describe, expect, it } from "vitest";

import {
  at,
  createCache,
  DIGEST,
  hit,
  L_MS,
  open,
  openedCache,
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
  warmedCache,
} from "../support/fixtures.ts";

// Tests when the cache uses and stores a validation response, and which events supersede it.
// `guarantee.test.ts` lists the related files.

describe("a validation response", () => {
  it("ages from when its request was sent, not from its arrival (F-08)", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    cache.cacheResponse(request, { digest: DIGEST, reply: reply() }, at(2_000));

    expect(hit(cache, at(L_MS))).toBe("hit");
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("that grants no lease is discarded once it is older than the default L", () => {
    const cache = createCache({ maxStalenessMs: 60_000 });
    const request = cache.beginValidation(SESSION_ID, at(0));
    const ungranted = reply({ maxStalenessMs: 0 });

    expect(cache.checkResponse(request, ungranted, at(3_000)).kind).toBe("accept");
    expect(cache.checkResponse(request, ungranted, at(3_001))).toEqual({
      kind: "discard",
      cause: "too-old",
    });
  });

  it("is not served from the cache for a minimum revision in another partition", () => {
    const cache = warmedCache(5);
    const input = { sessionId: SESSION_ID, digest: DIGEST, minRevision: rev(1, 1, 3) };

    expect(cache.lookup(input, at(0)).kind).toBe("miss");
  });

  it("is discarded if it is older than L, even for a caller that joined later", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));

    expect(cache.checkResponse(request, reply(), at(L_MS)).kind).toBe("accept");
    expect(cache.checkResponse(request, reply(), at(L_MS + 1))).toEqual({
      kind: "discard",
      cause: "too-old",
    });
  });

  it("is discarded if it is older than the revision applied when its request was sent (I10)", () => {
    const cache = openedCache(5);
    const request = cache.beginValidation(SESSION_ID, at(0));

    expect(cache.checkResponse(request, reply({ asOf: rev(4) }), at(1))).toEqual({
      kind: "discard",
      cause: "behind",
    });
    expect(cache.checkResponse(request, reply({ asOf: rev(5) }), at(1)).kind).toBe("accept");
    expect(cache.checkResponse(request, reply({ asOf: rev(0, 2) }), at(1)).kind).toBe("accept");
  });

  it("is discarded when it is about another session (S-19)", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    const other = reply({ session: session({ sessionId: "00bbbbbbbbbbbbbbbbbbbbbb" }) });

    expect(cache.checkResponse(request, other, at(0))).toEqual({
      kind: "discard",
      cause: "unusable",
    });
  });

  it("is discarded if it lacks a field that is needed to check it", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));

    for (const lacking of [{ session: undefined }, { asOf: undefined }, { issued: undefined }]) {
      expect(cache.checkResponse(request, reply(lacking), at(0)).kind).toBe("discard");
    }
  });

  it("does not undo a revocation that overtook it (I2, J-14)", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), revoked(rev(1)));
    cache.cacheResponse(request, { digest: DIGEST, reply: reply() }, at(1));

    expect(cache.checkResponse(request, reply(), at(1))).toMatchObject({
      kind: "deny",
      outcome: "revoked",
    });
    expect(cache.size).toBe(0);
  });

  it("does not revive a session in a later generation either (I2)", () => {
    const cache = openedCache();
    push(cache, range(0, 1), revoked(rev(1)));
    open(cache, rev(0, 2));
    const request = cache.beginValidation(SESSION_ID, at(0));

    const verdict = cache.checkResponse(request, reply({ asOf: rev(0, 2) }), at(0));

    expect(verdict).toMatchObject({ kind: "deny", outcome: "revoked" });
  });

  it("is denied as rotated if another session replaced its session", () => {
    const cache = openedCache();
    push(cache, range(0, 1), revoked(rev(1), { reason: "replaced" }));

    expect(cache.lookup({ sessionId: SESSION_ID, digest: DIGEST }, at(0))).toMatchObject({
      kind: "denied",
      outcome: "rotated",
      ended: { reason: "replaced" },
    });
  });

  it("is not cached if it is older than a change event", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), revoked(rev(1), { kind: "changed", trigger: "login" }));

    expect(cache.cacheResponse(request, { digest: DIGEST, reply: reply() }, at(1))).toBe("marked");
    expect(hit(cache, at(1))).toBe("miss");
    warm(cache, { reply: reply({ asOf: rev(1) }) });
    expect(hit(cache, at(1))).toBe("hit");
  });

  it("is not cached before the first position, or from another generation", () => {
    const cache = createCache();
    const early = cache.beginValidation(SESSION_ID, at(0));
    expect(cache.cacheResponse(early, { digest: DIGEST, reply: reply() }, at(0))).toBe(
      "no-position",
    );

    open(cache, rev(0));
    const other = cache.beginValidation(SESSION_ID, at(0));
    const later = reply({ asOf: rev(0, 2) });
    expect(cache.cacheResponse(other, { digest: DIGEST, reply: later }, at(0))).toBe(
      "other-generation",
    );
    expect(hit(cache, at(0))).toBe("miss");
  });

  it("is not cached if the authority marks it as not cacheable", () => {
    const cache = openedCache();
    warm(cache, { reply: reply({ cacheable: false }) });

    expect(hit(cache, at(0))).toBe("miss");
  });

  it("drops the cached entry if it is a rejection", () => {
    const cache = warmedCache();
    warm(cache, { reply: reply({ outcome: "expired-idle", session: undefined }) });

    expect(cache.size).toBe(0);
  });

  it("does not replace the response to a later request", () => {
    const cache = openedCache();
    const earlier = cache.beginValidation(SESSION_ID, at(0));
    warm(cache, { now: at(1_000) });

    expect(cache.cacheResponse(earlier, { digest: DIGEST, reply: reply() }, at(1_500))).toBe(
      "newer-answer",
    );
    expect(hit(cache, at(1_000 + L_MS))).toBe("hit");
  });
});

describe("two concurrent responses", () => {
  it("leave the one with the later revision cached, whichever was requested first (I10)", () => {
    const cache = openedCache();
    const [first, second] = [
      cache.beginValidation(SESSION_ID, at(0)),
      cache.beginValidation(SESSION_ID, at(0)),
    ];
    cache.cacheResponse(first, { digest: DIGEST, reply: reply({ asOf: rev(2) }) }, at(1));

    const refusal = cache.cacheResponse(
      second,
      { digest: DIGEST, reply: reply({ asOf: rev(1) }) },
      at(1),
    );

    expect(refusal).toBe("newer-answer");
  });
});

describe("an evicted revocation record", () => {
  it("leaves a floor below which no response is cached (F-08)", () => {
    const cache = openedCache(0, { tombstonesMax: 1 });
    const request = cache.beginValidation(SESSION_ID, at(0));
    push(
      cache,
      range(0, 2),
      revoked(rev(1)),
      revoked(rev(2), { target: { kind: "session", sessionId: "00bbbbbbbbbbbbbbbbbbbbbb" } }),
    );

    expect(cache.cacheResponse(request, { digest: DIGEST, reply: reply() }, at(1))).toBe(
      "below-floor",
    );
    sync(cache, rev(2), at(1_000));
    expect(hit(cache, at(2_000))).toBe("miss");
  });

  it("leaves a floor when it was a mark", () => {
    const cache = openedCache(0, { changedSessionsMax: 0 });
    const request = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), revoked(rev(1), { kind: "changed", trigger: "login" }));

    expect(cache.cacheResponse(request, { digest: DIGEST, reply: reply() }, at(1))).toBe(
      "below-floor",
    );
  });

  it("leaves a floor when it was a cutoff", () => {
    const cache = openedCache(0, { cutoffsMax: 0 });
    const request = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), subjectRevoked(rev(1)));

    expect(cache.cacheResponse(request, { digest: DIGEST, reply: reply() }, at(1))).toBe(
      "below-floor",
    );
  });
});

describe("the client's own mutation", () => {
  it("ends the session locally before its event arrives", () => {
    const cache = warmedCache();
    cache.applyOwnMutation(
      {
        kind: "revoked",
        sessionId: SESSION_ID,
        revision: rev(1),
        sessionEnd: {
          reason: "user-logout",
          atMs: undefined,
          initiatingEntity: "user",
          reasonUser: "",
        },
      },
      at(0),
    );

    expect(hit(cache, at(1))).toBe("denied");
  });

  it("prevents caching the response to a request that was sent before it completed", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    cache.applyOwnMutation({ kind: "changed", sessionId: SESSION_ID, revision: rev(0) }, at(0));

    expect(cache.canShareResponse(request)).toBe(false);
    expect(cache.cacheResponse(request, { digest: DIGEST, reply: reply() }, at(1))).toBe(
      "own-mutation",
    );
    expect(hit(cache, at(1))).toBe("miss");
    warm(cache);
    expect(hit(cache, at(1))).toBe("hit");
  });

  it("with an unknown outcome drops the cached entry", () => {
    const cache = warmedCache();
    cache.applyOwnMutation({ kind: "uncertain", sessionId: SESSION_ID }, at(0));

    expect(hit(cache, at(1))).toBe("miss");
  });

  it("whose record was evicted is assumed to affect every session", () => {
    const cache = openedCache(0, { ownMutationsMax: 0 });
    const request = cache.beginValidation(SESSION_ID, at(0));
    cache.applyOwnMutation({ kind: "uncertain", sessionId: "00bbbbbbbbbbbbbbbbbbbbbb" }, at(0));

    expect(cache.canShareResponse(request)).toBe(false);
    expect(cache.canShareResponse(cache.beginValidation(SESSION_ID, at(1)))).toBe(true);
  });

  it("on some sessions of a subject drops all of them", () => {
    const cache = warmedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    cache.applyOwnMutation(
      {
        kind: "subject-uncertain",
        tenantId: "acme",
        subject: "alice",
        revision: rev(3),
      },
      at(0),
    );

    expect(hit(cache, at(1))).toBe("miss");
    expect(cache.canShareResponse(request)).toBe(false);
    expect(cache.cacheResponse(request, { digest: DIGEST, reply: reply() }, at(1))).toBe("marked");
  });
});
