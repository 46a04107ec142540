import * as fc from "fast-check";

/** One change to an input. Positions are taken modulo the input's length. */
type Edit = { readonly at: number } & (
  | { readonly kind: "flip"; readonly bit: number }
  | { readonly kind: "truncate" }
  | { readonly kind: "replace"; readonly length: number; readonly word: Buffer }
  | { readonly kind: "copy"; readonly length: number; readonly from: number }
  | { readonly kind: "repeat"; readonly length: number; readonly bytes: number }
);

/** Lengths, terminators and characters that a parser can mishandle. */
const COMMON_WORDS = [
  ...["00", "01", "7f", "80", "ff", "ffff", "7fffffff", "ffffffff", "eda080", "c080"].map((hex) =>
    Buffer.from(hex, "hex"),
  ),
  ...["", "\n", "\r\n", " ", "\t", "\u001b[2J", "\u00a0", "\u202e", "\ufeff", "\u{1f600}"],
  ...["0", "-1", "1e400", "9007199254740993", "null", "__proto__", "constructor", '"', "\\", "%"],
];

const position = fc.noBias(fc.nat());
const length = fc.oneof(fc.nat(2), fc.nat(8), fc.nat(48));

/** Draws one to six edits. About one input in 1,000 grows to `bytesMax`, by repeating a part. */
export function edits(words: readonly (string | Buffer)[], bytesMax: number): fc.Arbitrary<Edit[]> {
  const word = fc.oneof(
    fc.uint8Array({ minLength: 1, maxLength: 2 }),
    ...[COMMON_WORDS, words]
      .filter((list) => list.length > 0)
      .map((list) => fc.constantFrom(...list)),
  );
  function edit<Fields>(
    weight: number,
    fields: { [Key in keyof Fields]: fc.Arbitrary<Fields[Key]> },
  ) {
    return { weight, arbitrary: fc.record({ at: position, ...fields }) as fc.Arbitrary<Edit> };
  }
  const one = fc.oneof(
    edit(400, { kind: fc.constant("flip"), bit: fc.nat(7) }),
    edit(100, { kind: fc.constant("truncate") }),
    edit(1_000, { kind: fc.constant("replace"), length, word: word.map((it) => Buffer.from(it)) }),
    edit(400, { kind: fc.constant("copy"), length, from: position }),
    edit(100, { kind: fc.constant("repeat"), length, bytes: fc.nat(2_000) }),
    edit(1, { kind: fc.constant("repeat"), length, bytes: fc.constant(bytesMax) }),
  );
  const lists = [1, 2, 6].map((maxLength) => fc.array(one, { minLength: 1, maxLength }));
  return fc.noBias(fc.oneof(...lists));
}

export function applyEdit(input: Buffer, edit: Edit): Buffer {
  const at = edit.at % (input.length + 1);
  function splice(removed: number, inserted: Uint8Array): Buffer {
    return Buffer.concat([input.subarray(0, at), inserted, input.subarray(at + removed)]);
  }
  switch (edit.kind) {
    case "flip":
      return splice(1, Uint8Array.of((input[at] ?? 0) ^ (1 << edit.bit)));
    case "truncate":
      return input.subarray(0, at);
    case "replace":
      return splice(edit.length, edit.word);
    case "copy":
      return splice(0, input.subarray(edit.from % (input.length + 1)).subarray(0, edit.length));
    case "repeat": {
      const part = input.subarray(at, at + 1 + edit.length);
      const count = Math.floor(Math.max(0, edit.bytes - input.length) / (edit.length + 1));
      return part.length === 0 ? input : splice(0, Buffer.alloc(count * part.length, part));
    }
  }
}
