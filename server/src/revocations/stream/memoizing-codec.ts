import { compareRevisions } from "../../session/revision.ts";
import type { EventRange, WatchCodec } from "../log/watch-codec.ts";

/** Wraps a codec so that identical consecutive messages for different streams are encoded once. */
export function memoizingCodec(codec: WatchCodec): WatchCodec {
  return {
    ...codec,
    join: keepLast<Uint8Array>((batches) => codec.join(batches), Object.is),
    progress: keepLast((ranges) => codec.progress(ranges), isSameRange),
  };
}

function keepLast<Item>(
  encode: (items: readonly Item[]) => Uint8Array,
  isSame: (one: Item, other: Item | undefined) => boolean,
): (items: readonly Item[]) => Uint8Array {
  let last: { readonly items: readonly Item[]; readonly bytes: Uint8Array } | undefined;
  return (items) => {
    if (
      last?.items.length !== items.length ||
      !last.items.every((item, index) => isSame(item, items[index]))
    ) {
      last = { items, bytes: encode(items) };
    }
    return last.bytes;
  };
}

function isSameRange(one: EventRange, other: EventRange | undefined): boolean {
  return (
    one.through.partition === other?.through.partition &&
    compareRevisions(one.fromExclusive, other.fromExclusive) === 0 &&
    compareRevisions(one.through, other.through) === 0
  );
}
