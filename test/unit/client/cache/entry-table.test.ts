import { ByteBudget } from "#client/cache/byte-budget.ts";
import { type CacheEntry, EntryTable } from "#client/cache/entry-table.ts";
import { describe, expect, it } from "vitest";

import { at, L_MS, reply, rev, session } from "../support/fixtures.ts";

function entry(name: string, { digest = name, tenantId = "acme", value = "" } = {}): CacheEntry {
  const snapshot = {
    ...reply(),
    session: session({ sessionId: `00${name}`, tenantId, attributes: new Map([["k", value]]) }),
    asOf: rev(0),
    issued: rev(0),
  };
  return {
    digest,
    snapshot,
    sentAt: at(0),
    sendSequence: 0,
    leaseDurationMs: L_MS,
    touchDueAtAgeMs: 0,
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

  it("evicts by bytes, and retains the entry that is in use", () => {
    const table = new EntryTable(1000, undefined, new ByteBudget(8 * 101));
    const value = "é".repeat(50);
    table.put(entry("cleared", { value }));
    table.clear();
    const used = entry("used", { value });
    table.put(used);
    for (let count = 0; count < 100; count += 1) {
      table.put(entry(String(count >> 1), { value }));
      table.markUsed(used);
    }
    expect(table.size).toBe(8);
    expect(table.get("00used")).toBe(used);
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
