import { Fields } from "#server/cli/import/fields.ts";
import { describe, expect, it } from "vitest";

import { SPRING_RECORDS } from "../../../kit/spring/records.ts";

const CONTEXT = "sessionAttr:SPRING_SECURITY_CONTEXT";

function open(bytes: Buffer): Fields {
  return new Fields({ id: "", value: { v: bytes }, expiresAtMs: undefined }, true);
}

function java(hex: string): Fields {
  return open(Buffer.from(`aced0005${hex}`, "hex"));
}

function recorded(scenario: string, field: string): Buffer {
  const record = SPRING_RECORDS.find((each) => each.scenario === scenario);
  return record?.value[field] ?? Buffer.alloc(0);
}

function hex(number: number, bytes: number): string {
  return number.toString(16).padStart(2 * bytes, "0");
}

/** Describes a class without fields, ending just before its superclass. */
function classNamed(name: string, flags = "02"): string {
  return `72${hex(name.length, 2)}${Buffer.from(name).toString("hex")}${hex(0, 8)}${flags}000078`;
}

const ARRAY = `75${classNamed("[Ljava.lang.Object;")}70`;
const SAME_ARRAY_CLASS = "7571007e0000";

describe("a serialized Java value", () => {
  it.each([
    ["NUL", "74000361c080", "a\0"],
    ["a supplementary character", "740006eda0bdedb880", "\u{1f600}"],
    ["a byte-order mark", "740004efbbbf61", "\ufeffa"],
  ])("keeps %s", (_name, stream, text) => {
    expect(java(stream).name("v")).toBe(text);
  });

  it("can be a string of more than 65,535 bytes", () => {
    expect(open(recorded("long attribute", "sessionAttr:note")).name("v")).toBe("é".repeat(33_000));
  });

  it("has the entries of a map in obj, and the elements of a list in list", () => {
    const fields = open(recorded("oauth-long", CONTEXT));

    expect(fields.name("v.authentication.principal.attributes.m.obj.long")).toBe("5000000000");
    expect(fields.name("v.authentication.authorities.list.list.0.authority")).toBe("OAUTH2_USER");
  });

  it.each([
    ["a four-byte character", "740004f09f9880", "damaged"],
    ["half of a character", "740001c3", "damaged"],
    ["a string longer than the stream", "7c000000007fffffff61", "damaged"],
    ["a reference to nothing", "71007e0005", "damaged"],
    ["a class that extends itself", `73${classNamed("A")}71007e0000`, "damaged"],
    ["a byte array longer than the stream", `75${classNamed("[B")}707fffffff`, "damaged"],
    [
      "two billion elements",
      `${ARRAY}7fffffff`,
      "more than 1000000 values in its serialized Java data",
    ],
    [
      "deep nesting",
      `${ARRAY}00000001${`${SAME_ARRAY_CLASS}00000001`.repeat(300)}70`,
      "more than 256 levels",
    ],
    [
      "many objects with a long class hierarchy",
      `${ARRAY}${hex(10_001, 4)}73${classNamed("A").repeat(200)}70${"7371007e0002".repeat(10_000)}`,
      "more than 1000000 values in its serialized Java data",
    ],
  ])("is refused if it has %s", (_name, stream, reason) => {
    expect(() => java(stream).get("v")).toThrow(reason);
  });

  it("ignores the size that a map declares", () => {
    const map = `73${classNamed("java.util.HashMap", "03")}707708000000107fffffff7400016b7400017678`;

    expect(java(map).text("v.obj")).toBe('{"k":"v"}');
  });

  it("is not copied if references repeat a string beyond the limit", () => {
    const repeated = `${ARRAY}${hex(100_001, 4)}74ffff${"61".repeat(0xffff)}${"71007e0002".repeat(100_000)}`;

    expect(() => java(repeated).text("v")).toThrow("more than 65536 characters");
  });

  it("is copied as JSON if it is an array of longs, unless one would be rounded", () => {
    const longs = `75${classNamed("[J")}7000000002${hex(7, 8)}`;

    expect(java(longs + hex(2 ** 53 - 1, 8)).text("v")).toBe("[7,9007199254740991]");
    expect(() => java(longs + hex(2 ** 53, 8)).text("v")).toThrow("an integer of 2^53 or more");
  });

  it.each([
    ["Long", "J", hex(7, 8), "7", "[7]"],
    ["Integer", "I", hex(7, 4), "7", "[7]"],
    ["Short", "S", hex(7, 2), "7", "[7]"],
    ["Byte", "B", "fd", "-3", "[-3]"],
    ["Double", "D", "3ff8000000000000", "1.5", "[1.5]"],
    ["Float", "F", "419feb85", "19.99", "[19.99]"],
    ["Boolean", "Z", "00", "false", "[false]"],
    ["Character", "C", "00e9", "é", '["é"]'],
  ])("is copied if it is a %s, alone or in an array", (name, type, ...rest) => {
    const [content, alone, inArray] = rest;
    const field = `0001${Buffer.from(`${type}\0\u0005value`).toString("hex")}78`;
    const box = `73${classNamed(`java.lang.${name}`).replace(/000078$/, field)}70${content}`;

    expect(java(box).text("v")).toBe(alone);
    expect(java(`${ARRAY}00000001${box}`).text("v")).toBe(inArray);
  });

  it.each([
    ["an array that contains itself", `${ARRAY}0000000171007e0001`],
    ["a class description", `${classNamed("A")}70`],
  ])("is not copied if it is %s", (_name, stream) => {
    expect(() => java(stream).text("v")).toThrow("v cannot be copied as JSON");
  });

  it("is not a name if it is a Long without a number", () => {
    // The field `Object value`, and arrays that each contain the next one twice.
    const field = `00014c0005${Buffer.from("value").toString("hex")}7078`;
    const box = `73${classNamed("java.lang.Long").replace(/000078$/, field)}70`;
    const repeats = Array.from({ length: 40 }, (_, level) => `71${hex(0x7e0003 + 40 - level, 4)}`);
    const arrays = `${ARRAY}00000002${"7571007e000200000002".repeat(40)}7070${repeats.join("")}`;

    for (const stream of [box + arrays, `73${classNamed("java.lang.Long")}70`]) {
      expect(() => java(stream).name("v")).toThrow("neither a string nor a whole number");
    }
  });

  it("is refused if it is truncated at any offset", () => {
    const whole = recorded("form login", CONTEXT);

    expect(whole.length).toBeGreaterThan(1000);
    for (let length = 4; length < whole.length; length += 13) {
      expect(() => open(whole.subarray(0, length)).get("v")).toThrow("damaged");
    }
  });
});

describe("a JSON value", () => {
  it("is read up to 256 levels deep", () => {
    const [deepest, deeper] = [256, 257].map((depth) => "[".repeat(depth) + "]".repeat(depth));

    expect(open(Buffer.from(deepest ?? "")).text("v")).toBe(deepest);
    expect(() => open(Buffer.from(deeper ?? "")).get("v")).toThrow("more than 256 levels");
  });

  it("may have any brackets within a string", () => {
    const text = `\\"${"[{".repeat(300)}`;

    expect(open(Buffer.from(JSON.stringify(text))).name("v")).toBe(text);
  });
});
