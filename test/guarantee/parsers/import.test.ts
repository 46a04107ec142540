import { member } from "#server/cli/import/fields.ts";
import { JAVA_MAGIC, parseJava } from "#server/cli/import/java-stream.ts";
import { type Mapping, mapRecord } from "#server/cli/import/mapping.ts";
import { DecodeError, UnreadableError } from "#server/cli/import/unreadable.ts";
import { ForeignSession } from "@coatcheck/proto";
import * as fc from "fast-check";
import { expect, it } from "vitest";

import { SPRING_RECORDS } from "../../kit/spring/records.ts";
import { fuzz, resultOrError } from "./fuzz.ts";

const RECORD_BYTES_MAX = 4_194_304;
const CONTEXT = "sessionAttr:SPRING_SECURITY_CONTEXT";
const PRIVATE = "hunter2";

/** The tags of the stream's grammar, references to its first handles, and field types. */
const JAVA_WORDS = [
  ...Array.from({ length: 15 }, (_, tag) => Buffer.of(0x70 + tag)),
  ...Array.from({ length: 24 }, (_, handle) => Buffer.of(0x71, 0, 0x7e, 0, handle)),
  ..."BCDFIJSZL[".split(""),
];
const JSON_WORDS = ["{", "}", "[", "]", ",", ":", "{}", "[]", "true", '""', "\\ud800", '"a":'];

it("a Java stream is decoded, or rejected with a DecodeError", async () => {
  const streams = SPRING_RECORDS.flatMap(({ value }) => Object.values(value))
    .filter((bytes) => bytes.subarray(0, 4).equals(JAVA_MAGIC) && bytes.length < 10_000)
    .map((valid) => [valid.toString("latin1"), { valid }] as const);

  await fuzz("Java streams", {
    samples: fc.constantFrom(...new Map(streams).values()),
    words: JAVA_WORDS,
    bytesMax: RECORD_BYTES_MAX,
    check(input) {
      const result = resultOrError(DecodeError, () => parseJava(input));
      if (!(result instanceof DecodeError)) return true;
      expect(result.message).toMatch(/^is a damaged|^is nested more|^has more than/);
      return false;
    },
  });
});

it("a Java string and long survive a round trip", async () => {
  await fc.assert(
    fc.property(
      fc.string({ unit: "binary" }),
      fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n),
      (text, long) => {
        // Modified UTF-8 encodes each surrogate by itself, and NUL in two bytes.
        const bytes = text.split("").flatMap((character) => {
          const unit = character.charCodeAt(0);
          const [high, middle, low] = [unit >> 12, (unit >> 6) & 0x3f, 0x80 | (unit & 0x3f)];
          if (unit > 0 && unit < 0x80) return [unit];
          return unit < 0x800 ? [0xc0 | middle, low] : [0xe0 | high, 0x80 | middle, low];
        });
        // An object of the class A, with the fields `long n` and `String s`.
        const head = `aced00057372000141${"00".repeat(8)}0200024a00016e4c00017374000141 7870`;
        const values = Buffer.alloc(11, 0x74);
        values.writeBigInt64BE(long);
        values.writeUInt16BE(bytes.length, 9);
        const stream = [Buffer.from(head.replace(" ", ""), "hex"), values, Buffer.from(bytes)];

        const object = parseJava(Buffer.concat(stream));

        expect([member(object, "n"), member(object, "s")]).toEqual([long, text]);
      },
    ),
  );
});

/** A record of which one field, or the whole value if `field` is undefined, is edited. */
interface Sample {
  readonly mapping: Partial<Mapping>;
  readonly hash?: Readonly<Record<string, Buffer>>;
  readonly field?: string;
  readonly valid: Buffer;
  readonly subject: string;
}

const INSTANTS = fc.constantFrom(
  "2099-01-02T03:04:05+01:00",
  "2099-01-02 03:04",
  4_070_908_800,
  4.07e12,
);
const MAPPING = {
  map: { authenticated_at: "at", not_after: "at", actor: "admin.id", "device.name": "note" },
  attribute: { note: "note", profile: "profile" },
  unless: "pending.step",
};

const textRecords = fc
  .tuple(fc.string({ unit: "grapheme", minLength: 1 }), INSTANTS, fc.nat())
  .map(([name, at, choice]): Sample => {
    const subject = `user ${name}`;
    const session = { user_id: subject, at, note: PRIVATE, profile: { roles: [PRIVATE, 7] } };
    const cookie = { originalMaxAge: 60_000, expires: at };
    if (choice % 3 < 2) {
      const format = choice % 3 === 0 ? "json" : "connect-redis";
      const valid = JSON.stringify({ cookie, passport: { user: subject }, ...session });
      return { mapping: { ...MAPPING, format }, valid: Buffer.from(valid), subject };
    }
    const fields = Object.entries({ ...session, admin: { id: 7 } }).map(
      ([key, it]) => [key, Buffer.from(typeof it === "string" ? it : JSON.stringify(it))] as const,
    );
    const [field, valid] = fields[Math.floor(choice / 3) % fields.length] ?? ["", Buffer.alloc(0)];
    const hash = Object.fromEntries(fields);
    return { mapping: { ...MAPPING, format: "hash" }, hash, field, valid, subject };
  });

function importOf({ mapping, hash, field = "" }: Sample, input: Buffer) {
  const value = hash === undefined ? input : { ...hash, [field]: input };
  return resultOrError(UnreadableError, () =>
    mapRecord(
      { id: "id", value, expiresAtMs: undefined },
      { format: "spring", origin: "", ...mapping },
    ),
  );
}

it("an imported record is mapped, or refused without its values", async () => {
  const attribute = { roles: `${CONTEXT}.authentication.authorities.1` };
  const spring = SPRING_RECORDS.flatMap(({ value: hash, subject }) =>
    [CONTEXT, CONTEXT, "lastAccessedTime", "maxInactiveInterval"].flatMap((field) => {
      const valid = hash[field];
      return valid === undefined ? [] : [{ mapping: { attribute }, hash, field, valid, subject }];
    }),
  )
    .filter((sample) => sample.subject !== "" && typeof importOf(sample, sample.valid) === "object")
    .filter((sample) => !(importOf(sample, sample.valid) instanceof UnreadableError));

  await fuzz<Sample>("imported records", {
    samples: fc.oneof(textRecords, fc.constantFrom(...spring)),
    words: [...JSON_WORDS, ...JAVA_WORDS],
    bytesMax: RECORD_BYTES_MAX,
    check(input, sample) {
      const result = importOf(sample, input);
      if (result instanceof UnreadableError) {
        expect(result.message).toMatch(/^[ -~]{1,500}$/);
        expect(result.message).not.toContain(PRIVATE);
      }
      if (result instanceof UnreadableError || typeof result === "string") return false;
      const { session } = ForeignSession.decode(ForeignSession.encode(result).finish());
      const subject = input.equals(sample.valid) ? sample.subject : result.session?.subject;
      expect(session?.subject).toBe(subject);
      return true;
    },
  });
});
