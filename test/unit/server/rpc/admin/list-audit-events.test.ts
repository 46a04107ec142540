import { listAuditEvents } from "#server/rpc/admin/list-audit-events.ts";
import { PARTITION_COUNT, subjectPartition } from "#server/session/partition.ts";
import type { AuditPage, AuditQuery, AuditTrail } from "#server/store/audit-trail.ts";
import { MemoryAudit } from "#server/store/memory/audit/memory-audit.ts";
import { ListAuditEventsRequest, type ListAuditEventsResponse } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

/** A fake audit trail with sixteen partitions. */
class FakeAuditTrail {
  readonly #partitions = Array.from(
    { length: PARTITION_COUNT },
    () => new MemoryAudit({ auditLength: 100_000, auditRetentionMs: 1e12 }),
  );

  readonly reads: AuditQuery[] = [];
  readonly pages: AuditPage[] = [];

  /** Throws if the caller has cancelled. */
  check = (): void => undefined;

  write(partition: number, tenantId: string, atMs: number): void {
    const entry = { method: "m", caller: "c", tenantId, eventId: `${tenantId}-${atMs}` };
    this.#partitions[partition]?.append("audit", entry, atMs);
  }

  /** Writes an entry to each stream, twice to the changes, all in one millisecond. */
  writeEach(partition: number, atMs: number): string[] {
    const entries = [
      ["audit", "ada"],
      ["audit", ""],
      ["audit", "ada"],
      ["denied", ""],
      ["expired", ""],
      ["expired", "ada"],
    ] as const;
    return entries.map(([stream, subject], index) => {
      const eventId = `${partition}-${atMs}-${index}`;
      const entry = { method: "m", caller: "c", sessionId: "s", subject, eventId };
      this.#partitions[partition]?.append(stream, entry, atMs);
      return eventId;
    });
  }

  async listAll(overrides: Partial<ListAuditEventsRequest>): Promise<string[]> {
    const ids: string[] = [];
    let pageToken = "";
    do {
      const page = await this.list(pageToken, { tenantId: "", ...overrides });
      ids.push(...page.events.map(({ eventId }) => eventId));
      pageToken = page.nextPageToken;
    } while (pageToken !== "");
    return ids;
  }

  async list(
    pageToken = "",
    overrides: Partial<ListAuditEventsRequest> = {},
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
    const request = ListAuditEventsRequest.create({ tenantId: "acme", pageToken, ...overrides });
    return await listAuditEvents(trail, request, this);
  }
}

let audit: FakeAuditTrail;

beforeEach(() => {
  audit = new FakeAuditTrail();
});

describe("the routine entries of the audit trail", () => {
  it.each([1, 2, 50])("keep their order among the others, in pages of %d", async (pageSize) => {
    const ids = audit.writeEach(0, 1);

    expect(await audit.listAll({ pageSize })).toEqual([2, 1, 0, 3, 5, 4].map((at) => ids[at]));
  });

  it("can be left out, and so can denied calls", async () => {
    const ids = audit.writeEach(0, 1);

    expect(await audit.listAll({ excludeRoutine: true })).toEqual(
      [2, 0, 3, 5].map((at) => ids[at]),
    );
    expect(await audit.listAll({ excludeDenied: true })).not.toContain(ids[3]);
  });
});

it("lists every entry if each stream has more than one read takes", async () => {
  const ids: string[] = [];
  for (let index = 0; index < 110 * PARTITION_COUNT; index += 1) {
    ids.push(...audit.writeEach(index % PARTITION_COUNT, index + 1));
  }

  expect((await audit.listAll({ pageSize: 500 })).sort()).toEqual(ids.sort());
});

describe("a filtered page of the audit trail", () => {
  it("contains only the matching entries", async () => {
    audit.write(0, "acme", 1);
    audit.write(0, "other", 2);

    expect((await audit.list()).events).toMatchObject([{ eventId: "acme-1" }]);
  });

  it("skips non-matching entries, and stays ordered across partitions", async () => {
    audit.write(3, "acme", 0);
    for (let atMs = 1; atMs < 2_500; atMs += 1) audit.write(3, "other", atMs);
    audit.write(5, "acme", 100);
    audit.write(5, "acme", 2_000);

    const { events, nextPageToken } = await audit.list();

    expect(events.map(({ eventId }) => eventId)).toEqual(["acme-2000", "acme-100", "acme-0"]);
    expect(nextPageToken).toBe("");
  });

  it("is full only once no other partition can have something newer", async () => {
    for (let atMs = 1; atMs < 9; atMs += 1) audit.write(0, "acme", atMs);
    audit.write(9, "acme", 10);

    const { events } = await audit.list("", { pageSize: 2 });

    expect(events.map(({ eventId }) => eventId)).toEqual(["acme-10", "acme-8"]);
  });

  it("reads only the partitions that can contain a match", async () => {
    const sessionId = `03${"a".repeat(22)}`;

    await audit.list("", { subject: "ada" });
    await audit.list("", { sessionId });
    const reads = audit.reads.map(({ partition, stream }) => [partition, stream]);
    const ofSession = reads.slice(4);

    expect(reads.slice(0, 4)).toEqual(
      ["audit", "routine", "expired", "routine_expired"].map((stream) => [
        subjectPartition("acme", "ada"),
        stream,
      ]),
    );
    // Denied calls are stored in their caller's partition, not the session's.
    expect(ofSession.filter(([, stream]) => stream === "audit")).toEqual([[3, "audit"]]);
    expect(ofSession).toHaveLength(4 + PARTITION_COUNT);
  });

  it("scans a limited number of entries, however many there are", async () => {
    for (let atMs = 1; atMs < 40_000; atMs += 1) audit.write(atMs % PARTITION_COUNT, "other", atMs);

    await audit.list();

    const scanned = audit.pages.reduce((sum, page) => sum + page.scanned, 0);
    expect(scanned).toBeGreaterThan(1_000);
    expect(scanned).toBeLessThanOrEqual(4_000);
  });

  it("can be empty at the scan limit, with a token for the next page", async () => {
    audit.write(3, "acme", 0);
    for (let atMs = 1; atMs < 6_000; atMs += 1) audit.write(3, "other", atMs);

    const first = await audit.list();
    const second = await audit.list(first.nextPageToken);

    expect(first.events).toEqual([]);
    expect(first.nextPageToken).not.toBe("");
    expect(second).toMatchObject({ events: [{ eventId: "acme-0" }], nextPageToken: "" });
  });

  it("stops reading when the caller cancels", async () => {
    for (let atMs = 1; atMs < 6_000; atMs += 1) audit.write(3, "other", atMs);
    let reads = 0;
    audit.check = () => {
      if (reads === 2) throw new Error("gone");
      reads += 1;
    };

    await expect(audit.list()).rejects.toThrow("gone");
  });
});
