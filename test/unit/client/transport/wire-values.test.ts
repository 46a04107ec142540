import { Buffer } from "node:buffer";

import { fromSyncResponse } from "#client/transport/revocation-messages.ts";
import { toTouchRequest } from "#client/transport/session-messages.ts";
import { toDuration, toTimestamp } from "#client/transport/wire-values.ts";
import { SyncRevocationsResponse } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

describe("a revision in a Sync response", () => {
  it.each([
    ["in a partition above 15", { partition: 16, generation: 1n, sequence: 1n }],
    ["larger than 2^53 - 1", { partition: 0, generation: 2n ** 53n, sequence: 1n }],
  ])("%s is refused (S-24)", (_what, head) => {
    const response = SyncRevocationsResponse.create({ heads: [head] });

    expect(() => fromSyncResponse(response)).toThrow("Invalid response from the authority");
  });

  it("is refused if its range ends in another partition", () => {
    const ranges = [
      { fromExclusive: { partition: 0 }, through: { partition: 1, generation: 1n, sequence: 1n } },
    ];

    expect(() => fromSyncResponse(SyncRevocationsResponse.create({ ranges }))).toThrow("range");
  });

  it("that is missing is refused", () => {
    expect(() => fromSyncResponse(SyncRevocationsResponse.create({ ranges: [{}] }))).toThrow(
      "a revision is missing",
    );
  });
});

describe("the conversion to protobuf values", () => {
  it("clamps a negative duration to zero, splits times into seconds and nanos, and sends a digest as bytes", () => {
    expect(toDuration(-5)).toEqual({ seconds: 0n, nanos: 0 });
    expect(toDuration(1_500)).toEqual({ seconds: 1n, nanos: 500_000_000 });
    expect(toTimestamp(1_500)).toEqual({ seconds: 1n, nanos: 500_000_000 });
    const use = { tenantId: "t", sessionId: "s", digest: "00ff", idleForMs: 0 };
    const { items } = toTouchRequest([use]);
    expect(items[0]?.tokenSha256).toEqual(Buffer.from([0x00, 0xff]));
  });
});
