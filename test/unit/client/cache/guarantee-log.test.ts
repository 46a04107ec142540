import { describe, expect, it } from "vitest";

import {
  at,
  DIGEST,
  hit,
  L_MS,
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

// Tests how the cache follows the revocation log, and which sessions an event ends.
// `guarantee.test.ts` lists the related files.

const TENANT_TARGET = { kind: "tenant", clientId: "", createdBeforeMs: undefined } as const;

describe("the log", () => {
  it("ignores events that were already applied", () => {
    const cache = warmedCache(5);
    push(cache, range(2, 5), revoked(rev(4)));

    expect(hit(cache, at(0))).toBe("hit");
    expect(cache.position()).toEqual([rev(5)]);
  });

  it("applies the new part of an overlapping range", () => {
    const cache = warmedCache(2);
    push(cache, range(0, 3), revoked(rev(3)));

    expect(hit(cache, at(0))).toBe("denied");
    expect(cache.position()).toEqual([rev(3)]);
  });

  it("treats a gap as a reset", () => {
    const cache = warmedCache();
    push(cache, range(3, 4));
    sync(cache, rev(4), at(1_000));

    expect(cache.position()).toEqual([rev(4)]);
    expect(hit(cache, at(L_MS))).toBe("hit");
    expect(hit(cache, at(L_MS + 1))).toBe("miss");
  });

  it("treats a new generation as a reset, even if no event was missed", () => {
    const cache = warmedCache(5);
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

  it("applies a revocation that arrives after a gap", () => {
    const cache = warmedCache();
    push(cache, range(3, 4), revoked(rev(4)));

    expect(hit(cache, at(0))).toBe("denied");
  });

  it("ignores a reset below the applied revision", () => {
    const cache = warmedCache(5);
    cache.applyMessage({ kind: "reset", reset: { at: [rev(3)], reason: "too-old" } }, at(0));
    sync(cache, rev(5), at(1_000));

    expect(cache.position()).toEqual([rev(5)]);
    expect(hit(cache, at(1_000 + L_MS))).toBe("hit");
  });

  it("keeps the floor of an evicted tombstone after a reset below it", () => {
    const cache = openedCache(0, { tombstonesMax: 0 });
    const request = cache.beginValidation(SESSION_ID, at(0));
    // The client learns of revision 9 from its own call, before the log delivers it, and evicts it.
    cache.applyOwnMutation(
      {
        kind: "revoked",
        sessionId: "00bbbbbbbbbbbbbbbbbbbbbb",
        revision: rev(9),
        sessionEnd: { reason: "admin", atMs: undefined, initiatingEntity: "admin", reasonUser: "" },
      },
      at(0),
    );
    cache.applyMessage({ kind: "reset", reset: { at: [rev(3)], reason: "too-old" } }, at(0));

    const refusal = cache.cacheResponse(
      request,
      { digest: DIGEST, reply: reply({ asOf: rev(5) }) },
      at(1),
    );

    expect(refusal).toBe("below-floor");
  });
});

describe("a cache without capacity for tombstones, marks or cutoffs", () => {
  it.each([
    ["a session's revocation", revoked(rev(1))],
    ["a session's change", revoked(rev(1), { kind: "changed" })],
    ["a subject revocation", subjectRevoked(rev(1))],
    ["a tenant revocation", revoked(rev(1), { target: TENANT_TARGET })],
    ["a revocation of all sessions", revoked(rev(1), { target: { kind: "all" }, tenantId: "" })],
  ])("does not serve a response from before %s", (_, event) => {
    const cache = warmedCache(0, { tombstonesMax: 0, changedSessionsMax: 0, cutoffsMax: 0 });
    const request = cache.beginValidation(SESSION_ID, at(0));

    push(cache, range(0, 1), event);
    cache.cacheResponse(request, { digest: DIGEST, reply: reply() }, at(1));
    sync(cache, rev(1), at(1_000));

    expect(hit(cache, at(1_000))).toBe("miss");
  });

  it("still serves the sessions that a cutoff does not cover", () => {
    const cache = warmedCache(0, { cutoffsMax: 0 });
    push(cache, range(0, 1), revoked(rev(1), { target: TENANT_TARGET, tenantId: "globex" }));

    expect(hit(cache, at(0))).toBe("hit");
  });
});

describe("a cutoff", () => {
  it("drops sessions issued before it, and keeps those issued at or after it (I11)", () => {
    const cache = openedCache(2);
    warm(cache, { reply: reply({ asOf: rev(2), issued: rev(1) }) });
    push(cache, range(2, 3), subjectRevoked(rev(3)));
    expect(hit(cache, at(0))).toBe("miss");

    warm(cache, { reply: reply({ asOf: rev(3), issued: rev(3) }) });
    expect(hit(cache, at(0))).toBe("hit");
  });

  it("denies a response about a session that was issued before it (F-09)", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), subjectRevoked(rev(1)));

    expect(cache.checkResponse(request, reply(), at(1))).toMatchObject({
      kind: "deny",
      outcome: "revoked",
    });
  });

  it("uses an exempted session's older response, but does not cache it", () => {
    const cache = warmedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), subjectRevoked(rev(1), [SESSION_ID]));

    expect(hit(cache, at(0))).toBe("hit");
    expect(cache.checkResponse(request, reply(), at(1)).kind).toBe("accept");
    expect(cache.cacheResponse(request, { digest: DIGEST, reply: reply() }, at(1))).toBe(
      "below-cutoff",
    );
  });

  it("does not exempt a session that an earlier cutoff ended (I2)", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 1), subjectRevoked(rev(1)));
    // After a failover that lost the first event, the store exempts a session that it had ended.
    push(cache, range(1, 2), subjectRevoked(rev(2), [SESSION_ID]));

    const older = reply({ asOf: rev(1), issued: rev(0) });
    const stamped = reply({ asOf: rev(2), issued: rev(2) });

    expect(cache.checkResponse(request, older, at(1)).kind).toBe("deny");
    expect(cache.checkResponse(request, stamped, at(1)).kind).toBe("accept");
  });

  it("is not replaced by a lower cutoff that arrives later", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    push(cache, range(0, 5), subjectRevoked(rev(5)));
    // A replay after a failover: a later event with its original, lower cutoff.
    push(cache, range(5, 6), { ...subjectRevoked(rev(6)), cutoff: rev(2) });

    const verdict = cache.checkResponse(request, reply({ asOf: rev(4), issued: rev(4) }), at(1));

    expect(verdict).toMatchObject({ kind: "deny", outcome: "revoked" });
  });

  it("ends only the tenant's sessions that were created before its time", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    const target = { kind: "tenant", clientId: "", createdBeforeMs: 2_000 } as const;
    push(cache, range(0, 1), revoked(rev(1), { target }));

    const older = reply({ session: session({ createdAtMs: 1_999 }), asOf: rev(1), issued: rev(0) });
    const younger = reply({ session: session({ createdAtMs: 2_000 }), asOf: rev(1) });

    expect(cache.checkResponse(request, older, at(1)).kind).toBe("deny");
    expect(cache.checkResponse(request, younger, at(1)).kind).toBe("accept");
  });

  it("for one client id does not affect the tenant's other client ids", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    const target = { kind: "tenant", clientId: "app", createdBeforeMs: undefined } as const;
    push(cache, range(0, 1), revoked(rev(1), { target }));

    const app = reply({ session: session({ clientId: "app" }) });

    expect(cache.checkResponse(request, app, at(1)).kind).toBe("deny");
    expect(cache.checkResponse(request, reply(), at(1)).kind).toBe("accept");
  });

  it("for all tenants ends every session", () => {
    const cache = warmedCache();
    push(cache, range(0, 1), revoked(rev(1), { target: { kind: "all" }, tenantId: "" }));

    expect(hit(cache, at(0))).toBe("miss");
  });

  it("does not confuse subjects whose tenant and name concatenate to the same string (INC-05)", () => {
    const cache = openedCache();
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
