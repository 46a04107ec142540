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
  sync,
  syncReply,
  warm,
} from "../support/fixtures.js";

// The promise in small steps: a test for each line of the algorithm in docs/protocol that says
// when memory may answer. `promise-answers.test.ts` has the lines on which answers are kept, and
// `promise-log.test.ts` those on what the log ends. `test/guarantee/mutants/staleness-mutants.json` removes the
// guards one by one; each removal turns a test of one of these files red.

describe("a hit", () => {
  it("is answered for as long as the entry's own question is at most L old", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache, { now: at(0) });

    expect(hit(cache, at(L_MS))).toBe("hit");
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("is answered under a newer lease, counted from when the Sync was sent (I1)", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    sync(cache, rev(0), at(2_000));

    expect(hit(cache, at(2_000 + L_MS))).toBe("hit");
    expect(hit(cache, at(2_000 + L_MS + 1))).toBe("miss");
  });

  it("needs the very token that was validated", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);

    expect(hit(cache, at(1), "another")).toBe("miss");
  });

  it("is refused once the answer is as old as it stays true (I12, S-16)", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache, { reply: reply({ validForMs: 1_000 }) });
    sync(cache, rev(0), at(500));

    expect(hit(cache, at(999))).toBe("hit");
    expect(hit(cache, at(1_000))).toBe("miss");
  });

  it("uses the L that came with the lease, not a later one", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    cache.applySync(
      cache.beginSync(at(1_000)),
      syncReply(rev(0), { maxStalenessMs: 500 }),
      at(1_000),
    );

    expect(hit(cache, at(1_500))).toBe("hit");
    expect(hit(cache, at(1_501))).toBe("miss");
  });

  it("ends with the first Sync that grants nothing, whatever was granted before it", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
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
    const cache = createCache({ maxStalenessMs: 200 });
    open(cache, rev(0));
    warm(cache);

    expect(hit(cache, at(200))).toBe("hit");
    expect(hit(cache, at(201))).toBe("miss");
  });

  it("needs both the answer and what was applied to reach a minimum revision", () => {
    const cache = createCache();
    open(cache, rev(1));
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
  it("counts on the wall clock where the monotonic clock stood still (F-03)", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    sync(cache, rev(0), at(0));
    const suspended = { monotonicMs: at(1).monotonicMs, wallMs: at(L_MS + 1).wallMs };

    expect(hit(cache, suspended)).toBe("miss");
  });

  it("counts on the monotonic clock where the wall clock was stepped back a little", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    const adjusted = { monotonicMs: at(L_MS + 1).monotonicMs, wallMs: at(-250).wallMs };

    expect(hit(cache, adjusted)).toBe("miss");
  });

  it("is void once the wall clock was stepped back further than that", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);

    expect(hit(cache, { monotonicMs: at(1).monotonicMs, wallMs: at(-250).wallMs })).toBe("hit");
    expect(hit(cache, { monotonicMs: at(1).monotonicMs, wallMs: at(-251).wallMs })).toBe("miss");
  });
});

describe("a Sync", () => {
  it("counts the lease from when it was sent (F-04)", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache, { now: at(0) });
    const question = cache.beginSync(at(1_000));
    cache.applySync(question, syncReply(rev(0)), at(2_900));

    expect(hit(cache, at(1_000 + L_MS))).toBe("hit");
    expect(hit(cache, at(1_000 + L_MS + 1))).toBe("miss");
  });

  it("applies what it brings before it renews", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    cache.applySync(
      cache.beginSync(at(1_000)),
      syncReply(rev(1), { ranges: [range(0, 1)], events: [revoked(rev(1))] }),
      at(1_001),
    );

    expect(hit(cache, at(1_001))).toBe("denied");
  });

  it("renews nothing while the head is ahead of what was applied (I4)", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    const result = cache.applySync(
      cache.beginSync(at(2_000)),
      syncReply(rev(9), { ranges: [range(0, 4)] }),
      at(2_001),
    );

    expect(result).toMatchObject({ renewed: 0, hasMore: true });
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("proves nothing by a head below one that was seen before", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    sync(cache, rev(9), at(0));
    const result = cache.applySync(cache.beginSync(at(2_000)), syncReply(rev(0)), at(2_001));

    expect(result.renewed).toBe(0);
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("proves nothing by a head below what had been applied when it was sent", () => {
    const cache = createCache();
    open(cache, rev(5));
    warm(cache, { reply: reply({ asOf: rev(5) }) });
    const result = cache.applySync(cache.beginSync(at(2_000)), syncReply(rev(4)), at(2_001));

    expect(result.renewed).toBe(0);
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("renews where an event overtook its head on the stream", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginSync(at(1_000));
    push(cache, range(0, 1));

    expect(cache.applySync(question, syncReply(rev(0)), at(1_001)).renewed).toBe(1);
  });

  it("leaves alone the lease of a partition whose head is missing", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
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

  it("takes a head of a newer generation that nothing led to for a reset", () => {
    const cache = createCache();
    open(cache, rev(5));
    warm(cache, { reply: reply({ asOf: rev(5) }) });
    sync(cache, rev(0, 2), at(1_000));

    expect(cache.position()).toEqual([rev(0, 2)]);
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });
});

describe("the stream", () => {
  it("renews no lease, however often it says that nothing happened", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    sync(cache, rev(0), at(0));
    for (let ms = 100; ms <= L_MS; ms += 100) {
      cache.applyMessage({ kind: "progress", ranges: [range(0, 0)] }, at(ms));
    }

    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("counts how long after its revocation a session was still used (S-14)", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    hit(cache, at(500));
    push(cache, range(0, 1), revoked(rev(1), { revokedAtMs: at(0).wallMs }));

    expect(cache.lateAccepts).toEqual({ count: 1, ageMaxMs: 500 });
  });
});

describe("starting over", () => {
  it("makes everything cold and voids what is on its way", () => {
    const cache = createCache();
    open(cache, rev(5));
    warm(cache, { reply: reply({ asOf: rev(5) }) });
    const question = cache.beginValidation(SESSION_ID, at(0));
    cache.clear();

    expect(cache.position()).toEqual([]);
    expect(hit(cache, at(0))).toBe("miss");
    expect(cache.checkResponse(question, reply({ asOf: rev(9) }), at(1)).kind).toBe("discard");
    open(cache, rev(0));
    warm(cache);
    expect(hit(cache, at(0))).toBe("hit");
  });
});

describe("the bounds", () => {
  it("let the least recently used entry go", () => {
    const cache = createCache({ entriesMax: 1 });
    open(cache, rev(0));
    warm(cache);
    const other = "00bbbbbbbbbbbbbbbbbbbbbb";
    const answer = reply({ session: session({ sessionId: other }) });
    cache.fill(cache.beginValidation(other, at(0)), { digest: "d2", reply: answer }, at(0));

    expect(cache.size).toBe(1);
    expect(hit(cache, at(0))).toBe("miss");
  });

  it("of a stale answer are the call site's, and never revive what has ended (S-22)", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    const token = { sessionId: SESSION_ID, digest: DIGEST, staleMaxMs: 10_000 };

    expect(cache.lookupStale(token, at(10_000))?.ageMs).toBe(10_000);
    expect(cache.lookupStale(token, at(10_001))).toBeUndefined();
    push(cache, range(0, 1), revoked(rev(1)));
    expect(cache.lookupStale(token, at(1))).toBeUndefined();
  });
});
