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
  sync,
  syncReply,
  warm,
  warmedCache,
} from "../support/fixtures.ts";

// Tests each rule in docs/protocol that decides when the cache may serve a session.
// `guarantee-responses.test.ts` covers which responses are cached, and `guarantee-log.test.ts`
// covers the revocation log. `test/guarantee/mutants/staleness-mutants.json` removes each guard in
// turn, and a test in one of these files must then fail.

describe("a cache hit", () => {
  it("is served while the entry's own request is at most L old", () => {
    const cache = warmedCache();

    expect(hit(cache, at(L_MS))).toBe("hit");
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("is served under a newer lease, counted from when the Sync was sent (I1)", () => {
    const cache = warmedCache();
    sync(cache, rev(0), at(2_000));

    expect(hit(cache, at(2_000 + L_MS))).toBe("hit");
    expect(hit(cache, at(2_000 + L_MS + 1))).toBe("miss");
  });

  it("needs the same token that was validated", () => {
    const cache = warmedCache();

    expect(hit(cache, at(1), "another")).toBe("miss");
  });

  it("is refused once the response's valid_for has elapsed (I12, S-16)", () => {
    const cache = openedCache();
    warm(cache, { reply: reply({ validForMs: 1_000 }) });
    sync(cache, rev(0), at(500));

    expect(hit(cache, at(999))).toBe("hit");
    expect(hit(cache, at(1_000))).toBe("miss");
  });

  it("uses the L that came with the lease, not a later one", () => {
    const cache = warmedCache();
    cache.applySync(
      cache.beginSync(at(1_000)),
      syncReply(rev(0), { maxStalenessMs: 500 }),
      at(1_000),
    );

    expect(hit(cache, at(1_500))).toBe("hit");
    expect(hit(cache, at(1_501))).toBe("miss");
  });

  it("ends with the first Sync that grants no lease, despite earlier grants", () => {
    const cache = warmedCache();
    sync(cache, rev(0), at(1_000));
    expect(hit(cache, at(2_000))).toBe("hit");

    cache.applySync(
      cache.beginSync(at(2_000)),
      syncReply(rev(0), { maxStalenessMs: 0 }),
      at(2_001),
    );

    expect(hit(cache, at(2_001))).toBe("miss");
  });

  it("never uses more than this client's own bound", () => {
    const cache = warmedCache(0, { maxStalenessMs: 200 });

    expect(hit(cache, at(200))).toBe("hit");
    expect(hit(cache, at(201))).toBe("miss");
  });

  it("needs both the response and the applied revision to reach a minimum revision", () => {
    const cache = openedCache(1);
    warm(cache, { reply: reply({ asOf: rev(2) }) });
    const token = { sessionId: SESSION_ID, digest: DIGEST };

    expect(cache.lookup({ ...token, minRevision: rev(1) }, at(0)).kind).toBe("hit");
    expect(cache.lookup({ ...token, minRevision: rev(2) }, at(0)).kind).toBe("miss");
    push(cache, range(1, 2));
    expect(cache.lookup({ ...token, minRevision: rev(2) }, at(0)).kind).toBe("hit");
    expect(cache.lookup({ ...token, minRevision: rev(3) }, at(0)).kind).toBe("miss");
  });
});

describe("the age of a lease", () => {
  it("follows the wall clock if the monotonic clock was suspended (F-03)", () => {
    const cache = warmedCache();
    sync(cache, rev(0), at(0));
    const suspended = { monotonicMs: at(1).monotonicMs, wallMs: at(L_MS + 1).wallMs };

    expect(hit(cache, suspended)).toBe("miss");
  });

  it("follows the monotonic clock if the wall clock was stepped back slightly", () => {
    const cache = warmedCache();
    const adjusted = { monotonicMs: at(L_MS + 1).monotonicMs, wallMs: at(-250).wallMs };

    expect(hit(cache, adjusted)).toBe("miss");
  });

  it("is void once the wall clock was stepped back further than that", () => {
    const cache = warmedCache();

    expect(hit(cache, { monotonicMs: at(1).monotonicMs, wallMs: at(-250).wallMs })).toBe("hit");
    expect(hit(cache, { monotonicMs: at(1).monotonicMs, wallMs: at(-251).wallMs })).toBe("miss");
  });
});

describe("a Sync", () => {
  it("counts the lease from when it was sent (F-04)", () => {
    const cache = warmedCache();
    const request = cache.beginSync(at(1_000));
    cache.applySync(request, syncReply(rev(0)), at(2_900));

    expect(hit(cache, at(1_000 + L_MS))).toBe("hit");
    expect(hit(cache, at(1_000 + L_MS + 1))).toBe("miss");
  });

  it("applies its events before it renews the lease", () => {
    const cache = warmedCache();
    cache.applySync(
      cache.beginSync(at(1_000)),
      syncReply(rev(1), { ranges: [range(0, 1)], events: [revoked(rev(1))] }),
      at(1_001),
    );

    expect(hit(cache, at(1_001))).toBe("denied");
  });

  it("renews no lease while the head is ahead of the applied revision (I4)", () => {
    const cache = warmedCache();
    const result = cache.applySync(
      cache.beginSync(at(2_000)),
      syncReply(rev(9), { ranges: [range(0, 4)] }),
      at(2_001),
    );

    expect(result).toMatchObject({ renewedLeaseCount: 0, hasMoreEvents: true });
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("renews no lease if its head is below an earlier head", () => {
    const cache = warmedCache();
    sync(cache, rev(9), at(0));
    const result = cache.applySync(cache.beginSync(at(2_000)), syncReply(rev(0)), at(2_001));

    expect(result.renewedLeaseCount).toBe(0);
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("renews no lease if its head is below the revision applied when it was sent", () => {
    const cache = warmedCache(5);
    const result = cache.applySync(cache.beginSync(at(2_000)), syncReply(rev(4)), at(2_001));

    expect(result.renewedLeaseCount).toBe(0);
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("renews the lease if the stream has overtaken its head", () => {
    const cache = openedCache();
    const request = cache.beginSync(at(1_000));
    push(cache, range(0, 1));

    expect(cache.applySync(request, syncReply(rev(0)), at(1_001)).renewedLeaseCount).toBe(1);
  });

  it("does not renew the lease of a partition whose head is missing", () => {
    const cache = warmedCache();
    cache.applySync(cache.beginSync(at(2_000)), { ...syncReply(rev(0)), heads: [] }, at(2_001));

    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("without a position starts at the head", () => {
    const cache = createCache();
    sync(cache, rev(7), at(0));
    warm(cache, { now: at(1), reply: reply({ asOf: rev(7) }) });

    expect(cache.position()).toEqual([rev(7)]);
    expect(hit(cache, at(1))).toBe("hit");
  });

  it("treats a head in a newer generation as a reset if no range leads to it", () => {
    const cache = warmedCache(5);
    sync(cache, rev(0, 2), at(1_000));

    expect(cache.position()).toEqual([rev(0, 2)]);
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });
});

describe("the stream", () => {
  it("renews no lease, however many Progress messages it delivers", () => {
    const cache = warmedCache();
    sync(cache, rev(0), at(0));
    for (let ms = 100; ms <= L_MS; ms += 100) {
      cache.applyMessage({ kind: "progress", ranges: [range(0, 0)] }, at(ms));
    }

    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("counts how long after its revocation a session was still used (S-14)", () => {
    const cache = warmedCache();
    hit(cache, at(500));
    push(cache, range(0, 1), revoked(rev(1), { revokedAtMs: at(0).wallMs }));

    expect(cache.lateAccepts).toEqual({ count: 1, maxMsAfterRevocation: 500 });
  });
});

describe("clearing the cache", () => {
  it("resets every partition and discards the responses in flight", () => {
    const cache = warmedCache(5);
    const request = cache.beginValidation(SESSION_ID, at(0));
    cache.clear();

    expect(cache.position()).toEqual([]);
    expect(hit(cache, at(0))).toBe("miss");
    expect(cache.checkResponse(request, reply({ asOf: rev(9) }), at(1)).kind).toBe("discard");
    open(cache, rev(0));
    warm(cache);
    expect(hit(cache, at(0))).toBe("hit");
  });
});

describe("the cache", () => {
  it("evicts the least recently used entry at its size limit", () => {
    const cache = warmedCache(0, { entriesMax: 1 });
    const other = "00bbbbbbbbbbbbbbbbbbbbbb";
    const response = reply({ session: session({ sessionId: other }) });
    cache.cacheResponse(
      cache.beginValidation(other, at(0)),
      { digest: "d2", reply: response },
      at(0),
    );

    expect(cache.size).toBe(1);
    expect(hit(cache, at(0))).toBe("miss");
  });

  it("serves stale entries within the caller's limit, but never an ended session (S-22)", () => {
    const cache = warmedCache();
    const token = { sessionId: SESSION_ID, digest: DIGEST, staleMaxMs: 10_000 };

    expect(cache.lookupStale(token, at(10_000))?.ageMs).toBe(10_000);
    expect(cache.lookupStale(token, at(10_001))).toBeUndefined();
    push(cache, range(0, 1), revoked(rev(1)));
    expect(cache.lookupStale(token, at(1))).toBeUndefined();
  });
});
