import {
  decodeRequestFrames,
  decodeResultFrames,
  encodeRequestFrames,
} from "@coatcheck/proto/internal/item-frames";
import * as fc from "fast-check";
import { expect, it } from "vitest";

import { fuzz, resultOrError } from "./fuzz.ts";

const FIELDS = new Set([2, 5, 6, 7]);
const UINT32 = fc.integer({ min: 0, max: 2 ** 32 - 1 });

const frame = fc.record(
  {
    id: UINT32,
    field: fc.constantFrom(...FIELDS),
    bytes: fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    timeoutMs: UINT32,
    traceparent: fc.string(),
    deadlineMs: UINT32,
  },
  { requiredKeys: ["id", "field", "bytes", "timeoutMs", "traceparent"] },
);

it("item frames are decoded to items that survive a round trip, or rejected", async () => {
  await fuzz("item frames", {
    samples: fc
      .array(frame, { minLength: 1, maxLength: 3 })
      .map((frames) => ({ frames, valid: encodeRequestFrames(frames) })),
    // Every tag of the first nine fields, and the longest varint.
    words: [...Array.from({ length: 80 }, (_, tag) => Buffer.of(tag)), Buffer.alloc(10, 0xff)],
    bytesMax: 1_048_576,
    check(input, { frames, valid }) {
      const requests = resultOrError(Error, () => decodeRequestFrames(input, FIELDS));
      const results = resultOrError(Error, () => decodeResultFrames(input, FIELDS));
      if (requests instanceof Error) {
        expect(results).toBeInstanceOf(Error);
        return false;
      }
      if (input.equals(valid)) expect(requests).toEqual(frames);
      // An item without a request cannot be encoded.
      const items = requests.filter(({ field }) => field !== 0).slice(0, 10);
      expect(decodeRequestFrames(encodeRequestFrames(items), FIELDS)).toEqual(items);
      return true;
    },
  });
});
