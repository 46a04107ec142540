import { listAuditEvents } from "#server/rpc/admin/list-audit-events.js";
import { PARTITION_COUNT, subjectPartition } from "#server/session/partition.js";
import type { AuditPage, AuditQuery, AuditTrail } from "#server/store/audit-trail.js";
import { MemoryAudit } from "#server/store/memory/audit/memory-audit.js";
import { ListAuditEventsRequest, type ListAuditEventsResponse } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

/** The trail of sixteen partitions, written by hand. */
class Book {
  readonly #partitions = Array.from(
    { length: PARTITION_COUNT },
    () => new MemoryAudit({ length: 100_000, retentionMs: 1e12 }),
  );

  readonly reads: AuditQuery[] = [];
  readonly pages: AuditPage[] = [];

  /** Throws where the caller has gone. */
  check = (): void => undefined;

  write(partition: number, tenantId: string, atMs: number): void {
    const entry = { method: "m", caller: "c", tenantId, eventId: `${tenantId}-${atMs}` };
    this.#partitions[partition]?.append("audit", entry, atMs);
  }

  async list(
    pageToken = "",
    asked: Partial<ListAuditEventsRequest> = {},
  ): Promise<ListAuditEventsResponse> {
    const trail: Pick<AuditTrail, "read"> = {
      read: (query) => {
        this.reads.push(query);
        const page = this.#partitions[query.partition]?.read(query);
        if (page === undefined) return Promise.reject(new Error("there is no such partition"));
        this.pages.push(page);
        return Promise.resolve(page);
      },
    };
    const request = ListAuditEventsRequest.create({ tenantId: "acme", pageToken, ...asked });
    return await listAuditEvents(trail, request, this);
  }
}

describe("a filtered page of the audit trail", () => {
  it("has what matches, where that is little", async () => {
    const book = new Book();
    book.write(0, "acme", 1);
    book.write(0, "other", 2);

    expect((await book.list()).events).toMatchObject([{ eventId: "acme-1" }]);
  });

  it("looks behind what one partition has in between, and keeps the order over all", async () => {
    const book = new Book();
    book.write(3, "acme", 0);
    for (let atMs = 1; atMs < 2_500; atMs += 1) book.write(3, "other", atMs);
    book.write(5, "acme", 100);
    book.write(5, "acme", 2_000);

    const { events, nextPageToken } = await book.list();

    expect(events.map(({ eventId }) => eventId)).toEqual(["acme-2000", "acme-100", "acme-0"]);
    expect(nextPageToken).toBe("");
  });

  it("is full only once no other partition can have something newer", async () => {
    const book = new Book();
    for (let atMs = 1; atMs < 9; atMs += 1) book.write(0, "acme", atMs);
    book.write(9, "acme", 10);

    const { events } = await book.list("", { pageSize: 2 });

    expect(events.map(({ eventId }) => eventId)).toEqual(["acme-10", "acme-8"]);
  });

  it("asks only the partitions that can have it", async () => {
    const book = new Book();
    const sessionId = `03${"a".repeat(22)}`;

    await book.list("", { subject: "ada" });
    await book.list("", { sessionId });
    const [changes, expiries, ...ofSession] = book.reads.map(({ partition, stream }) => [
      partition,
      stream,
    ]);

    expect(changes).toEqual([subjectPartition("acme", "ada"), "audit"]);
    expect(expiries).toEqual([subjectPartition("acme", "ada"), "expired"]);
    // Refusals are with their callers, wherever the session is.
    expect(ofSession.filter(([, stream]) => stream === "audit")).toEqual([[3, "audit"]]);
    expect(ofSession).toHaveLength(2 + PARTITION_COUNT);
  });

  it("looks at no more entries for a page than it may, however many there are", async () => {
    const book = new Book();
    for (let atMs = 1; atMs < 40_000; atMs += 1) book.write(atMs % PARTITION_COUNT, "other", atMs);

    await book.list();

    const looked = book.pages.reduce((sum, page) => sum + page.scanned, 0);
    expect(looked).toBeGreaterThan(1_000);
    expect(looked).toBeLessThanOrEqual(4_000);
  });

  it("reads a bounded number of stretches, may come empty, and says where to read on", async () => {
    const book = new Book();
    book.write(3, "acme", 0);
    for (let atMs = 1; atMs < 6_000; atMs += 1) book.write(3, "other", atMs);

    const first = await book.list();
    const second = await book.list(first.nextPageToken);

    expect(first.events).toEqual([]);
    expect(first.nextPageToken).not.toBe("");
    expect(second).toMatchObject({ events: [{ eventId: "acme-0" }], nextPageToken: "" });
  });

  it("stops reading when nobody waits for it any more", async () => {
    const book = new Book();
    for (let atMs = 1; atMs < 6_000; atMs += 1) book.write(3, "other", atMs);
    let reads = 0;
    book.check = () => {
      if (reads === 2) throw new Error("gone");
      reads += 1;
    };

    await expect(book.list()).rejects.toThrow("gone");
  });
});
