import { type CacheEntry, EntryTable } from "#client/cache/entry-table.js";
import { describe, expect, it } from "vitest";

import { at, L_MS, reply, rev, session } from "../support/fixtures.js";

function entry(name: string, { digest = name, tenantId = "acme" } = {}): CacheEntry {
  const snapshot = {
    ...reply(),
    session: session({ sessionId: `00${name}`, tenantId }),
    asOf: rev(0),
    issued: rev(0),
  };
  return {
    digest,
    snapshot,
    sentAt: at(0),
    sendSequence: 0,
    leaseDurationMs: L_MS,
    lastHitWallMs: 0,
    lastLruPromotion: 0,
  };
}

describe("EntryTable", () => {
  it("finds an entry by its whole digest, until it is replaced", () => {
    const table = new EntryTable(8);
    const first = entry("a", { digest: "same start" });
    table.put(first);
    expect(table.findByDigest("same start")).toBe(first);
    expect(table.findByDigest("same start, another end")).toBeUndefined();
    table.put(entry("a", { digest: "rotated" }));
    expect(table.findByDigest("same start")).toBeUndefined();
  });

  it("lists the entries of a subject in one tenant", () => {
    const table = new EntryTable(8);
    const [a, b, c] = [entry("a"), entry("b"), entry("c", { tenantId: "other" })];
    for (const each of [a, b, c]) table.put(each);
    expect(table.entriesOfSubject("acme", "alice")).toEqual([a, b]);
    table.drop("00a");
    expect(table.entriesOfSubject("acme", "alice")).toEqual([b]);
  });

  it("does not evict an entry that is in use", () => {
    const table = new EntryTable(16);
    const used = entry("used");
    table.put(used);
    for (let index = 0; index < 100; index += 1) {
      table.put(entry(String(index)));
      table.markUsed(used);
    }
    expect(table.get("00used")).toBe(used);
  });
});
