import { assembleFrame } from "#server/revocations/log/event-frame.ts";
import type { RingEntry } from "#server/revocations/log/event-ring.ts";
import { createTenantFilter } from "#server/revocations/log/tenant-filter.ts";
import { eventCodec } from "#server/rpc/wire/event-codec.ts";
import { describe, expect, it } from "vitest";

function entries(count: number, bytes: number): RingEntry[] {
  return Array.from({ length: count }, (_, index) => ({
    revision: { partition: 0, generation: 1, sequence: index + 1 },
    atMs: 0,
    tenantId: index % 2 === 0 ? "even" : "odd",
    bytes: new Uint8Array(bytes),
  }));
}

function assemble(count: number, bytes: number, tenants?: string[]) {
  return assembleFrame(
    {
      announced: { partition: 0, generation: 1, sequence: 0 },
      entries: entries(count, bytes),
      through: { partition: 0, generation: 1, sequence: 10_000 },
      filter: createTenantFilter(tenants),
    },
    eventCodec,
  );
}

function through(count: number, bytes: number, tenants?: string[]): number | undefined {
  const frame = assemble(count, bytes, tenants);
  return frame.bytes === undefined ? undefined : frame.through.sequence;
}

describe("assembleFrame", () => {
  it("covers the whole source range if every event fits", () => {
    expect(through(256, 10)).toBe(10_000);
  });

  it("ends at the last event that fits: 256 events", () => {
    expect(through(257, 10)).toBe(256);
  });

  it("ends at the last event that fits: 32 KB", () => {
    expect(through(32, 1024)).toBe(10_000);
    expect(through(33, 1024)).toBe(32);
  });

  it("sends an oversized event alone", () => {
    expect(through(2, 40_000)).toBe(1);
  });

  it("covers the filtered events before the first event that does not fit", () => {
    expect(through(513, 10, ["even"])).toBe(512);
  });

  it("produces no message if the filter admits no event", () => {
    expect(through(10, 10, ["other"])).toBeUndefined();
  });

  it("retains only the bytes of its message, and no slab of Node's buffer pool", () => {
    const { bytes = new Uint8Array() } = assemble(1, 100);

    expect(bytes.length).toBeGreaterThan(100);
    expect(bytes.buffer.byteLength).toBe(bytes.length);
  });
});
