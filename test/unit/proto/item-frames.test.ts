// The hand-written framing of stream items, against the generated codecs.

import * as wire from "@coatcheck/proto";
import {
  decodeRequestFrames,
  decodeResultFrames,
  encodeItem,
  encodeRequestFrames,
  ITEM_FIELDS,
} from "@coatcheck/proto/internal/item-frames";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

const { SessionServiceService: SERVICE } = wire;
const STREAMS = [
  ["streamIssuerWrites", "createSession"],
  ["streamIssuerWrites", "updateSession"],
  ["streamIssuerWrites", "rotateSession"],
  ["streamRevokerWrites", "revokeSession"],
  ["streamRevokerWrites", "revokeSubjectSessions"],
  ["streamValidatorWrites", "touchSessions"],
  ["streamDelegations", "delegateSession"],
] as const;
const ANY_FIELD = { has: () => true };
const UINT32 = fc.integer({ min: 0, max: 2 ** 32 - 1 });

describe("the frames of stream items", () => {
  it.each(STREAMS)("agree with %s for %s", async (stream, method) => {
    const field = ITEM_FIELDS[method];
    const { requestSerialize, requestDeserialize, responseSerialize } = SERVICE[stream];
    const item = fc.record({ id: UINT32, timeoutMs: UINT32, traceparent: fc.string() });
    await fc.assert(
      fc.property(fc.array(item), UINT32, fc.boolean(), (items, credit, retiring) => {
        const call = { $case: method, value: {} };
        const frames = items.map((one) => ({ ...one, field, bytes: Buffer.alloc(0) }));
        const requests = requestSerialize({
          items: items.map((one) => ({ ...one, request: call })),
        } as never);
        const results = { items: items.map(({ id }) => ({ id, result: call })), credit, retiring };

        expect(decodeRequestFrames(requests, ANY_FIELD)).toEqual(frames);
        expect(requestDeserialize(encodeRequestFrames(frames)).items).toMatchObject(
          items.map((one) => ({ ...one, request: { $case: method } })),
        );
        expect(decodeResultFrames(responseSerialize(results as never), ANY_FIELD)).toMatchObject({
          items: items.map(({ id }) => ({ id, field })),
          credit,
          retiring,
        });
      }),
    );
  });

  it.each([
    ["an item that is cut short", [0x0a, 0x05, 0x08, 0x01]],
    ["a request that extends beyond its item", [0x0a, 0x02, 0x2a, 0x02, 0x00, 0x00]],
    ["an unknown wire type", [0x0f]],
  ])("reject %s", (_, bytes) => {
    expect(() => decodeRequestFrames(Buffer.from(bytes), ANY_FIELD)).toThrow();
  });

  it("are unaffected by an earlier message that could not be encoded", () => {
    const request = wire.CreateSessionRequest.create({ tenantId: "acme" });

    expect(() => encodeItem(wire.CreateSessionRequest, { ...request, aal: -1 })).toThrow();

    expect(encodeItem(wire.CreateSessionRequest, request)).toEqual(
      wire.CreateSessionRequest.encode(request).finish(),
    );
  });
});
