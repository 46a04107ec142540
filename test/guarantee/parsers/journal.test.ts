import {
  eventLine,
  eventsOf,
  NO_STATE,
  receiptLine,
  SEGMENT_BYTES,
  stateLine,
  summarize,
} from "#server/store/redis/journal/segment.ts";
import * as fc from "fast-check";
import { expect, it } from "vitest";

import { fuzz } from "./fuzz.ts";

const PARTITIONS = [1, 11];
const number = fc.maxSafeNat();
const text = fc.string({ unit: "binary", maxLength: 5 });

const event = fc.record({
  revision: fc.record({
    partition: fc.constantFrom(...PARTITIONS),
    generation: number,
    sequence: number,
  }),
  atMs: number,
  effect: fc.record({ session: text }),
});
const state = fc.record({
  sinceMs: number,
  lifetimeMs: number,
  deploymentIds: fc.tuple(text),
  incidents: fc.record({ 3: fc.record({ rank: fc.integer({ min: 1 }), mode: text }) }),
});
const receipt = fc.record({ name: text, lines: number, newestMs: number, untilMs: number });

const segments = fc.tuple(state, receipt, fc.array(event, { maxLength: 4 })).map((written) => ({
  written,
  valid: stateLine(written[0]) + receiptLine(written[1]) + written[2].map(eventLine).join(""),
}));

it("a journal segment returns exactly its intact lines, and reports any other as damage", async () => {
  await fuzz("journal segments", {
    samples: segments,
    words: ["state ", "receipt ", "{", "}", "00000000 ", "\n00000000 \n", "1 "],
    bytesMax: 16 * SEGMENT_BYTES,
    check(input, { written: [writtenState, writtenReceipt, writtenEvents], valid }) {
      const segment = input.toString();
      // The text after the last line break is a torn write.
      const lines = segment.split("\n").slice(0, -1);
      const validLines = valid.split("\n").slice(0, -1);
      const indexes = lines.map((line) => validLines.indexOf(line));
      const events = indexes.flatMap((index) => writtenEvents[index - 2] ?? []);

      const summary = summarize(segment);

      expect(summary).toMatchObject({ lines: lines.length, isDamaged: indexes.includes(-1) });
      expect(summary.state).toEqual(indexes.includes(0) ? writtenState : NO_STATE);
      expect(summary.receipts).toEqual(indexes.filter((it) => it === 1).map(() => writtenReceipt));
      for (const partition of PARTITIONS) {
        expect(eventsOf(segment, partition, [0, lines.length])).toEqual(
          events.filter(({ revision }) => revision.partition === partition),
        );
      }
      return !summary.isDamaged;
    },
  });
});
