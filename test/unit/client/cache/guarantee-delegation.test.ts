import type { ValidationReply } from "#client/base/session.ts";
import type { ValidationCache } from "#client/cache/validation-cache.ts";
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
  SESSION_ID,
  sync,
  syncReply,
  warm,
} from "../support/fixtures.ts";

const DELEGATED = "delegated";
const FAMILY = { tokenFamily: rev(0) };
const VERIFIED = { ...FAMILY, delegationValidForMs: 300_000 };
const LATE_MS = L_MS + 1;

/** Applies a response, by default for the delegation token, to a request that was sent at 0. */
function respond(
  cache: ValidationCache,
  fields: Partial<ValidationReply>,
  { digest = DELEGATED, atMs = 0 } = {},
): void {
  const request = cache.beginValidation(SESSION_ID, at(0));
  cache.cacheResponse(request, { digest, reply: reply(fields) }, at(atMs));
}

/** Returns a cache that has validated the session token and then the delegation token. */
function sharedCache(fields: Partial<ValidationReply> = {}): ValidationCache {
  const cache = openedCache();
  cache.prepareForOutages();
  warm(cache, { reply: reply(FAMILY) });
  respond(cache, { ...VERIFIED, ...fields });
  return cache;
}

function hasStale(cache: ValidationCache, atMs: number, digest = DELEGATED): boolean {
  const input = { sessionId: SESSION_ID, digest, staleMaxMs: 10_000, ridesOutage: true };
  return cache.lookupStale(input, at(atMs)) !== undefined;
}

describe("a signed session (P-165)", () => {
  const ended = { reason: "admin", atMs: 0, initiatingEntity: "admin", reasonUser: "" } as const;

  it.each<[string, (cache: ValidationCache) => void]>([
    [
      "a response",
      (cache) => {
        respond(cache, { outcome: "revoked", ended, asOf: undefined }, { digest: DIGEST });
      },
    ],
    [
      "a late rejection of the token without a revision",
      (cache) => {
        respond(cache, { outcome: "expired-absolute", asOf: undefined }, { atMs: LATE_MS });
      },
    ],
    [
      "a poll before an older rejection",
      (cache) => {
        cache.drop(SESSION_ID);
        respond(cache, { outcome: "rotated", asOf: rev(0) }, { digest: DIGEST });
      },
    ],
    [
      "a poll or a touch",
      (cache) => {
        cache.drop(SESSION_ID);
      },
    ],
  ])("is ignored after an end that %s has reported", (_, report) => {
    const cache = openedCache();
    cache.applySync(cache.beginSync(at(0)), syncReply(rev(0), { storeTimeMs: 0 }), at(0));
    const token = { sessionId: SESSION_ID, digest: DELEGATED };
    const opened = { reply: reply({ ...VERIFIED, asOf: rev(1) }), storeTimeMs: 0 };
    expect(cache.cacheSigned(token, opened, at(0))).toHaveProperty("snapshot");

    report(cache);

    expect(cache.cacheSigned(token, opened, at(0))).toBe("rejected");
  });
});

describe("a delegation token (P-150)", () => {
  it("shares one entry with the session token, but not with an unverified token", () => {
    const cache = sharedCache();

    expect([DIGEST, DELEGATED, "other"].map((digest) => hit(cache, at(0), digest))).toEqual([
      "hit",
      "hit",
      "miss",
    ]);
    expect(hasStale(cache, 0, "other")).toBe(false);
    expect(cache.size).toBe(1);
  });

  it.each([
    ["its own", 0, "hit"],
    ["another", 1, "miss"],
  ])("finds the entry of a new session token in %s family", (_, family, kind) => {
    const cache = sharedCache();
    respond(cache, { asOf: rev(1), tokenFamily: rev(family) }, { digest: "successor" });

    expect(hit(cache, at(0), DELEGATED)).toBe(kind);
    expect(hasStale(cache, 0)).toBe(kind === "hit");
    expect(hit(cache, at(0), DIGEST)).toBe("miss");
  });

  it.each([
    { cause: "its expiry", lifetimeMs: 5_000, hitMs: 5_000, staleMs: 5_000 },
    { cause: "the trust in its key", lifetimeMs: 300_000, hitMs: 60_000, staleMs: 70_000 },
  ])("is limited by $cause, counted from its request", ({ lifetimeMs, hitMs, staleMs }) => {
    const cache = openedCache();
    respond(cache, { ...FAMILY, delegationValidForMs: lifetimeMs }, { atMs: 1_000 });
    warm(cache, { now: at(hitMs - 1), reply: reply(FAMILY) });

    expect(cache.lookup({ sessionId: SESSION_ID, digest: DELEGATED }, at(hitMs - 1))).toMatchObject(
      { matchesForMs: 1 },
    );
    expect(hit(cache, at(hitMs), DELEGATED)).toBe("miss");
    sync(cache, rev(0), at(staleMs - 1));
    expect([hasStale(cache, staleMs - 1), hasStale(cache, staleMs)]).toEqual([true, false]);
  });

  it.each([
    { listed: [["key"]], hitMs: 160_000 },
    { listed: [["key"], ["new", "key"]], hitMs: 161_000 },
    { listed: [["key"], ["new"]], hitMs: 60_000 },
    { listed: [["key"], undefined], hitMs: 60_000 },
  ])("lasts $hitMs ms if Syncs after 100 s list $listed", ({ listed, hitMs }) => {
    const cache = openedCache();
    respond(cache, { ...VERIFIED, delegationKey: "key" });
    for (const [index, delegationKeys] of listed.entries()) {
      const sentAtMs = 100_000 + index * 1_000;
      const response = syncReply(rev(0), { delegationKeys });
      cache.applySync(cache.beginSync(at(sentAtMs)), response, at(sentAtMs + 500));
    }
    const nowMs = Math.max(hitMs, 102_000);
    warm(cache, { now: at(nowMs - 1), reply: reply(FAMILY) });

    expect(hit(cache, at(nowMs - 1), DELEGATED)).toBe(hitMs === nowMs ? "hit" : "miss");
    expect(hit(cache, at(nowMs), DELEGATED)).toBe("miss");
  });

  it("lasts a minute although an earlier Sync was the last to list its key", () => {
    const cache = openedCache();
    cache.applySync(cache.beginSync(at(0)), syncReply(rev(0), { delegationKeys: ["key"] }), at(0));
    const response = { digest: DELEGATED, reply: reply({ ...VERIFIED, delegationKey: "key" }) };
    cache.cacheResponse(cache.beginValidation(SESSION_ID, at(70_000)), response, at(70_000));

    expect(cache.lookup({ sessionId: SESSION_ID, digest: DELEGATED }, at(70_000))).toMatchObject({
      matchesForMs: 60_000,
    });
  });

  it("is not accepted if it expired while its response was in flight", () => {
    const cache = openedCache();
    const request = cache.beginValidation(SESSION_ID, at(0));
    const response = reply({ ...FAMILY, delegationValidForMs: 500 });

    expect(cache.checkResponse(request, response, at(499)).kind).toBe("accept");
    expect(cache.checkResponse(request, response, at(500))).toEqual({
      kind: "discard",
      cause: "too-old",
    });
  });

  it("is not verified by a response without a family", () => {
    expect(sharedCache({ tokenFamily: undefined }).verifiedSessionId(DELEGATED)).toBeUndefined();
  });

  it("is forgotten when the cache is cleared", () => {
    const cache = sharedCache();
    cache.clear();

    expect(cache.verifiedSessionId(DELEGATED)).toBeUndefined();
  });

  it("is evicted when as many others were verified as the cache has entries", () => {
    const cache = openedCache(0, { entriesMax: 1 });
    for (const digest of [DELEGATED, "other"]) respond(cache, VERIFIED, { digest });

    expect(hit(cache, at(0), DELEGATED)).toBe("miss");
  });

  it.each([
    { outcome: "expired-absolute", asOf: undefined, atMs: 0, left: [DIGEST] },
    { outcome: "expired-absolute", asOf: undefined, atMs: LATE_MS, left: [DIGEST] },
    { outcome: "not-found", asOf: undefined, atMs: 0, left: [DIGEST] },
    { outcome: "not-found", asOf: rev(0), atMs: 0, left: [] },
    { outcome: "revoked", asOf: rev(1), atMs: 0, left: [] },
    { outcome: "revoked", asOf: rev(1), atMs: LATE_MS, left: [] },
    { outcome: "not-found", asOf: rev(0), atMs: LATE_MS, left: [DIGEST, DELEGATED] },
  ] as const)(
    "that is $outcome after $atMs ms leaves $left usable",
    ({ atMs, left, ...fields }) => {
      const cache = sharedCache();
      respond(cache, fields, { atMs });

      expect([DIGEST, DELEGATED].filter((digest) => hasStale(cache, atMs, digest))).toEqual(left);
    },
  );

  it("ends if a response for any other token says that the session has ended", () => {
    const cache = sharedCache();
    const ended = { reason: "user-logout", initiatingEntity: "user", atMs: 0 } as const;
    respond(cache, { outcome: "revoked", ended }, { digest: "other" });

    expect([hit(cache, at(0), DELEGATED), hasStale(cache, 0)]).toEqual(["miss", false]);
  });

  it("leaves the entry of a newer family if it is rejected", () => {
    const cache = sharedCache();
    respond(cache, { asOf: rev(1), tokenFamily: rev(1) }, { digest: "successor" });
    respond(cache, { outcome: "rotated", asOf: rev(1) });

    expect(hit(cache, at(0), "successor")).toBe("hit");
  });

  it("survives the rejection of a token that was never verified", () => {
    const cache = sharedCache();
    respond(cache, { outcome: "not-found" }, { digest: "other" });

    expect(hit(cache, at(0), DELEGATED)).toBe("hit");
  });
});

describe("a response for a delegation token (P-151)", () => {
  it("retains the session token if the client has applied every event in between", () => {
    const cache = sharedCache();
    push(cache, range(0, 1));
    respond(cache, { ...VERIFIED, asOf: rev(1) });

    expect(hit(cache, at(0))).toBe("hit");
  });

  it.each<[string, (cache: ValidationCache) => unknown, number]>([
    ["it is superseded", (cache) => warm(cache, { reply: reply({ superseded: true }) }), 0],
    [
      "it is in doubt",
      (cache) =>
        cache.applyOwnMutation(
          { kind: "uncertain", sessionId: SESSION_ID, keepsAccess: true },
          at(0),
        ),
      0,
    ],
    [
      "a discarded response rejected it",
      (cache) => {
        respond(cache, { outcome: "rotated" }, { digest: DIGEST, atMs: LATE_MS });
      },
      0,
    ],
    ["an event has not arrived yet", () => undefined, 1],
    [
      "a reset skipped events",
      (cache) => {
        push(cache, range(1, 2));
      },
      2,
    ],
  ])("forgets the session token if %s", (_, prepare, sequence) => {
    const cache = sharedCache();
    prepare(cache);
    expect(cache.findById(SESSION_ID)?.digest).toBe(DIGEST);
    const now = at(LATE_MS);
    const response = { digest: DELEGATED, reply: reply({ ...VERIFIED, asOf: rev(sequence) }) };
    cache.cacheResponse(cache.beginValidation(SESSION_ID, now), response, now);

    expect([hit(cache, now, DELEGATED), hit(cache, now, DIGEST)]).toEqual(["hit", "miss"]);
  });
});
