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

// The lines of the algorithm in docs/protocol on the revocation log: how it is followed, and which
// sessions an event ends. `promise.test.ts` says where the others are.

const TENANT_TARGET = { kind: "tenant", clientId: "", createdBeforeMs: undefined } as const;

describe("the log", () => {
  it("ignores what was applied before", () => {
    const cache = createCache();
    open(cache, rev(5));
    warm(cache, { reply: reply({ asOf: rev(5), issued: rev(0) }) });
    push(cache, range(2, 5), revoked(rev(4)));

    expect(hit(cache, at(0))).toBe("hit");
    expect(cache.position()).toEqual([rev(5)]);
  });

  it("applies the new part of a stretch that overlaps", () => {
    const cache = createCache();
    open(cache, rev(2));
    warm(cache, { reply: reply({ asOf: rev(2) }) });
    push(cache, range(0, 3), revoked(rev(3)));

    expect(hit(cache, at(0))).toBe("denied");
    expect(cache.position()).toEqual([rev(3)]);
  });

  it("takes a hole for a reset", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    push(cache, range(3, 4));
    sync(cache, rev(4), at(1_000));

    expect(cache.position()).toEqual([rev(4)]);
    expect(hit(cache, at(L_MS))).toBe("hit");
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("takes a new generation for a reset, although nothing was missed", () => {
    const cache = createCache();
    open(cache, rev(5));
    warm(cache, { reply: reply({ asOf: rev(5) }) });
    const other = "00bbbbbbbbbbbbbbbbbbbbbb";
    const event = revoked(rev(1, 2), { target: { kind: "session", sessionId: other } });
    const ranges = [{ fromExclusive: rev(5), through: rev(1, 2) }];

    const changes = cache.applyMessage({ kind: "batch", ranges, events: [event] }, at(0));
    sync(cache, rev(1, 2), at(1_000));

    expect(changes).toEqual({
      events: [event],
      resets: [{ partition: 0, cause: "new-generation" }],
    });
    expect(hit(cache, at(L_MS))).toBe("hit");
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("denies by an event from behind a hole", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    push(cache, range(3, 4), revoked(rev(4)));

    expect(hit(cache, at(0))).toBe("denied");
  });

  it("never goes back: a reset below what was applied changes nothing", () => {
    const cache = createCache();
    open(cache, rev(5));
    warm(cache, { reply: reply({ asOf: rev(5) }) });
    cache.applyMessage({ kind: "reset", reset: { at: [rev(3)], reason: "too-old" } }, at(0));
    sync(cache, rev(5), at(1_000));

    expect(cache.position()).toEqual([rev(5)]);
    expect(hit(cache, at(1_000 + L_MS))).toBe("hit");
  });

  it("keeps the floor of a forgotten revocation through a reset below it", () => {
    const cache = createCache({ tombstonesMax: 0 });
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    // Forgotten at 9, which this client knew from its own call before the log brought it.
    cache.applyOwnMutation({
      kind: "revoked",
      sessionId: "00bbbbbbbbbbbbbbbbbbbbbb",
      revision: rev(9),
      end: { reason: "admin", atMs: undefined, initiatingEntity: "admin", reasonUser: "" },
    });
    cache.applyMessage({ kind: "reset", reset: { at: [rev(3)], reason: "too-old" } }, at(0));

    const refusal = cache.fill(question, { digest: DIGEST, reply: reply({ asOf: rev(5) }) }, at(1));

    expect(refusal).toBe("below-floor");
  });
});

describe("a cache without room for what events leave behind", () => {
  it.each([
    ["a session's end", revoked(rev(1))],
    ["a session's change", revoked(rev(1), { kind: "changed" })],
    ["the end of a subject's sessions", subjectRevoked(rev(1))],
    ["the end of a tenant's", revoked(rev(1), { target: TENANT_TARGET })],
    ["the end of all", revoked(rev(1), { target: { kind: "all" }, tenantId: "" })],
  ])("accepts nobody by an answer from before %s", (_, event) => {
    const cache = createCache({ tombstonesMax: 0, marksMax: 0, cutoffsMax: 0 });
    open(cache, rev(0));
    warm(cache);
    const question = cache.beginValidation(SESSION_ID, at(0));

    push(cache, range(0, 1), event);
    cache.fill(question, { digest: DIGEST, reply: reply() }, at(1));
    sync(cache, rev(1), at(1_000));

    expect(hit(cache, at(1_000))).toBe("miss");
  });

  it("goes on with the sessions that a cutoff is not about", () => {
    const cache = createCache({ cutoffsMax: 0 });
    open(cache, rev(0));
    warm(cache);
    push(cache, range(0, 1), revoked(rev(1), { target: TENANT_TARGET, tenantId: "globex" }));

    expect(hit(cache, at(0))).toBe("hit");
  });
});

describe("a cutoff", () => {
  it("drops what was issued before it and spares what was issued at or after it (I11)", () => {
    const cache = createCache();
    open(cache, rev(2));
    warm(cache, { reply: reply({ asOf: rev(2), issued: rev(1) }) });
    push(cache, range(2, 3), subjectRevoked(rev(3)));
    expect(hit(cache, at(0))).toBe("miss");

    warm(cache, { reply: reply({ asOf: rev(3), issued: rev(3) }) });
    expect(hit(cache, at(0))).toBe("hit");
  });

  it("denies an answer that was issued before it (F-09)", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), subjectRevoked(rev(1)));

    expect(cache.checkResponse(question, reply(), at(1))).toMatchObject({
      kind: "deny",
      outcome: "revoked",
    });
  });

  it("spares the excepted, whose older answers are used and not kept", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    const question = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), subjectRevoked(rev(1), [SESSION_ID]));

    expect(hit(cache, at(0))).toBe("hit");
    expect(cache.checkResponse(question, reply(), at(1)).kind).toBe("accept");
    expect(cache.fill(question, { digest: DIGEST, reply: reply() }, at(1))).toBe("below-cutoff");
  });

  it("does not spare by one event whom an earlier one ended (I2)", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), subjectRevoked(rev(1)));
    // As after a failover that lost the first: the store spares what the client saw end.
    push(cache, range(1, 2), subjectRevoked(rev(2), [SESSION_ID]));

    const older = reply({ asOf: rev(1), issued: rev(0) });
    const stamped = reply({ asOf: rev(2), issued: rev(2) });

    expect(cache.checkResponse(question, older, at(1)).kind).toBe("deny");
    expect(cache.checkResponse(question, stamped, at(1)).kind).toBe("accept");
  });

  it("keeps the larger of two, whichever comes last", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 5), subjectRevoked(rev(5)));
    // Asserted again after a failover: a later event with its original, lower cutoff.
    push(cache, range(5, 6), { ...subjectRevoked(rev(6)), cutoff: rev(2) });

    const verdict = cache.checkResponse(question, reply({ asOf: rev(4), issued: rev(4) }), at(1));

    expect(verdict).toMatchObject({ kind: "deny", outcome: "revoked" });
  });

  it("ends a tenant's sessions created before its instant, and no others", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    const target = { kind: "tenant", clientId: "", createdBeforeMs: 2_000 } as const;
    push(cache, range(0, 1), revoked(rev(1), { target }));

    const older = reply({ session: session({ createdAtMs: 1_999 }), asOf: rev(1), issued: rev(0) });
    const younger = reply({ session: session({ createdAtMs: 2_000 }), asOf: rev(1) });

    expect(cache.checkResponse(question, older, at(1)).kind).toBe("deny");
    expect(cache.checkResponse(question, younger, at(1)).kind).toBe("accept");
  });

  it("of one client leaves the tenant's other clients alone", () => {
    const cache = createCache();
    open(cache, rev(0));
    const question = cache.beginValidation(SESSION_ID, at(0));
    const target = { kind: "tenant", clientId: "app", createdBeforeMs: undefined } as const;
    push(cache, range(0, 1), revoked(rev(1), { target }));

    const app = reply({ session: session({ clientId: "app" }) });

    expect(cache.checkResponse(question, app, at(1)).kind).toBe("deny");
    expect(cache.checkResponse(question, reply(), at(1)).kind).toBe("accept");
  });

  it("of everything leaves nobody", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache);
    push(cache, range(0, 1), revoked(rev(1), { target: { kind: "all" }, tenantId: "" }));

    expect(hit(cache, at(0))).toBe("miss");
  });

  it("of a subject does not reach a subject whose name is spelt together (INC-05)", () => {
    const cache = createCache();
    open(cache, rev(0));
    warm(cache, { reply: reply({ session: session({ tenantId: "acme:5", subject: "alice" }) }) });
    push(
      cache,
      range(0, 1),
      revoked(rev(1), {
        tenantId: "acme",
        target: { kind: "subject", subject: "5:alice", except: [] },
      }),
    );

    expect(hit(cache, at(0))).toBe("hit");
  });
});
