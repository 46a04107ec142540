import { Readable } from "node:stream";

import { Importer } from "#server/cli/import/importer.ts";
import { type Mapping, mapRecord } from "#server/cli/import/mapping.ts";
import { findUnusedMarkers } from "#server/cli/import/marker-paths.ts";
import { millisToTimestamp } from "#server/session/codec/convert.ts";
import { type ForeignSession, ImportOutcome, ImportResult } from "@coatcheck/proto";
import { status } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { JAVA } from "./java-values.ts";

const LAST_ACCESS_MS = 1_800_000_000_000;
const TTL_ENDS_MS = LAST_ACCESS_MS + 2_100_000;
const TTL_ENDS = millisToTimestamp(TTL_ENDS_MS);
const CONTEXT = "sessionAttr:SPRING_SECURITY_CONTEXT";

function map(value: string | Buffer | Record<string, Buffer>, mapping: Partial<Mapping> = {}) {
  const bytes = typeof value === "string" ? Buffer.from(value) : value;
  return mapRecord(
    { id: "old", value: bytes, expiresAtMs: TTL_ENDS_MS },
    { format: "json", origin: "import", ...mapping },
  );
}

function hash(fields: Record<string, string>, encoding: BufferEncoding = "utf8") {
  return Object.fromEntries(
    Object.entries(fields).map(([name, text]) => [name, Buffer.from(text, encoding)]),
  );
}

function spring(fields: Record<string, string> = {}) {
  const defaults = {
    creationTime: JAVA.instant,
    lastAccessedTime: JAVA.instant,
    maxInactiveInterval: JAVA.halfAnHour,
    [CONTEXT]: JAVA.loggedIn,
    "sessionAttr:theme": JAVA.text,
  };
  return map(hash({ ...defaults, ...fields }, "base64"), {
    format: "spring",
    attribute: { theme: "sessionAttr:theme" },
  });
}

describe("the mapping of a source session", () => {
  it("copies only the mapped values, and uses the TTL as the absolute expiry", () => {
    expect(
      map('{"userId":123,"name":"Alice","data":{"cart":[1]}}', {
        attribute: { cart: "data.cart", none: "constructor" },
      }),
    ).toMatchObject({
      idleExpiresAt: undefined,
      session: {
        subject: "123",
        attributes: new Map([["cart", "[1]"]]),
        lifetime: { notAfter: TTL_ENDS },
      },
    });
  });

  it.each([
    "2024-11-24",
    "1732406400",
    "1732406400000",
    "2024-11-24 01:00:00.000123 +0100 CET m=+3.14",
  ])("reads the instant %s in a hash", (at) => {
    expect(
      map(hash({ user_id: "007", at }), { format: "hash", map: { authenticated_at: "at" } }),
    ).toMatchObject({
      session: { subject: "007", authenticatedAt: { seconds: 1_732_406_400n } },
    });
  });

  it("uses the TTL of a connect-redis key, because a touch does not update the stored cookie", () => {
    const value = '{"cookie":{"expires":"2020-01-01T00:00:00.000Z"},"passport":{"user":"ada"}}';

    expect(map(value, { format: "connect-redis", sliding: 60_000 })).toMatchObject({
      idleExpiresAt: TTL_ENDS,
      session: { subject: "ada", lifetime: { idleTimeout: { seconds: 60n }, notAfter: undefined } },
    });
  });

  it("skips anonymous sessions and sessions that match --unless", () => {
    expect(map('{"user_id":null}')).toBe("anonymous");
    expect(map("17", { unless: "moved" })).toBe("anonymous");
    expect(map("{}", { anonymous: true })).toMatchObject({ session: { subject: "" } });
    expect(map('{"user_id":1,"moved":true}', { unless: "moved" })).toBe("skipped");
    expect(spring({ [CONTEXT]: JAVA.notAuthenticated })).toBe("anonymous");
    expect(spring({ [CONTEXT]: "" })).toBe("anonymous");
  });

  it.each(['{"user_id":9007199254740993}', '{"user_id":{"id":1}}', "{"])("refuses %s", (value) => {
    expect(() => map(value)).toThrow("is neither");
  });

  it("reads Spring's Java objects, and prefers Spring's deadline to a later TTL", () => {
    expect(spring()).toMatchObject({
      idleExpiresAt: millisToTimestamp(LAST_ACCESS_MS + 1_800_000),
      session: {
        subject: "ada",
        attributes: new Map([["theme", "dark"]]),
        lifetime: { idleTimeout: { seconds: 1800n } },
      },
    });
    expect(spring({ maxInactiveInterval: JAVA.zero })).toMatchObject({
      session: { lifetime: { notAfter: { seconds: 0n } } },
    });
    expect(spring({ maxInactiveInterval: JAVA.never })).toMatchObject({
      session: { lifetime: { notAfter: TTL_ENDS } },
    });
    expect(() => spring({ "sessionAttr:theme": JAVA.loggedIn })).toThrow("contains a Java object");
  });

  it("reads Spring's JSON", () => {
    const context = '{"authentication":{"authenticated":true,"principal":"ada"}}';
    const fields = hash({
      creationTime: String(LAST_ACCESS_MS),
      lastAccessedTime: String(LAST_ACCESS_MS),
      maxInactiveInterval: "60",
      [CONTEXT]: context,
    });

    expect(map(fields, { format: "spring" })).toMatchObject({
      idleExpiresAt: millisToTimestamp(LAST_ACCESS_MS + 60_000),
      session: { subject: "ada" },
    });
  });
});

describe("a source session whose validity is uncertain", () => {
  const ends = { map: { not_after: "end" } };

  it.each([
    ['"04.01.2025 09:30"', "end is ambiguous"],
    ['"2025-02-30"', "end names a day that does not exist"],
    ['"2025-01-04 09:30 IST"', "end has an unknown time zone"],
    ["20200101120000", "end is not a date"],
    ['"never 2099"', "end is not a date"],
    ["-1", "end is not a date"],
    ["true", "end is not a date"],
    ["[2099]", "end is not a date"],
    ['"0001-01-01T00:00:00Z"', "end is before 1970"],
    ["null", "end has no value"],
    ['""', "end has no value"],
  ])("is refused if its expiry is %s", (end, reason) => {
    expect(() => map(`{"user_id":1,"end":${end}}`, ends)).toThrow(reason);
  });

  it("is refused if the field mapped to not_after does not exist", () => {
    const mistyped = { map: { not_after: "expiresAt" } };

    expect(() => map('{"user_id":1,"expires_at":"2020-01-01"}', mistyped)).toThrow(
      "expiresAt has no value",
    );
  });

  it.each([
    ["1577836800", 1_577_836_800n],
    ["1577836800000", 1_577_836_800n],
    ["1577836800000000", 1_577_836_800n],
    ["1577836800000000000", 1_577_836_800n],
    ['"1.5778368E9"', 1_577_836_800n],
    ["0", 0n],
  ])("keeps the past expiry %s", (end, seconds) => {
    expect(map(`{"user_id":1,"end":${end}}`, ends)).toMatchObject({
      session: { lifetime: { notAfter: { seconds } } },
    });
  });

  it.each<[string, Partial<Mapping>, string]>([
    ['{"user_id":"ada","user_id":"root"}', {}, "same JSON key twice"],
    ['{"user_id":"ada","user\\u005fid":"root"}', {}, "same JSON key twice"],
    ['{"user_id":1,"a":[{"b":1,"b":2}]}', {}, "same JSON key twice"],
    ['{"user_id":"ada","userId":"root"}', {}, "user_id and userId differ"],
    ['{"user_id":"ada\\ud83d"}', {}, "user_id is not valid Unicode"],
    ['{"user_id":"m\xfcller"}', {}, "user_id is not valid Unicode"],
    ['{"user_id":1,"org":"m\xfcller"}', { attribute: { org: "org" } }, "org is not valid Unicode"],
    ['{"user_id":1,"org":["m\xf6"]}', { attribute: { org: "org" } }, "org is not valid Unicode"],
    ['{"user_id":1,"by":true}', { map: { actor: "by" } }, "by is neither"],
    [
      '{"user_id":1,"by":"root"}',
      { map: { actor: "by.id" } },
      "the path by.id cannot be checked, because one of its parent values",
    ],
    [
      '{"user_id":1,"data":"{\\"moved\\":1}"}',
      { unless: "data.moved" },
      "one of its parent values is not an object",
    ],
  ])("is refused if it is %s", (latin1, mapping, reason) => {
    expect(() => map(Buffer.from(latin1, "latin1"), mapping)).toThrow(reason);
  });

  it.each(["null", "undefined", "None"])("is refused if a hash names the user %s", (name) => {
    expect(() => map(hash({ user_id: name }), { format: "hash" })).toThrow("placeholder");
  });

  it("is imported if its malformed values do not affect identity or access", () => {
    const value = '{"user_id":" Ada ","a":{"k":":"},"b":{"k":"\\"k\\":"},"ua":"\xe9","by":null}';
    const mapping = { map: { "device.user_agent": "ua", actor: "by.id" } };

    expect(map(Buffer.from(value, "latin1"), mapping)).toMatchObject({
      session: { subject: " Ada ", actor: "" },
    });
  });

  it("is skipped by any of several markers, also below a field whose name has dots", () => {
    const value = hash({ user_id: "1", "com.shop.state": '{"moved":true}' });

    expect(map(value, { format: "hash", unless: ["locked", "com.shop.state.moved"] })).toBe(
      "skipped",
    );
  });
});

describe("an importer", () => {
  const value = Buffer.from('{"user_id":1}');
  const records = Array.from({ length: 65 }, (_, index) => ({
    id: String(index),
    value,
    expiresAtMs: undefined,
  }));
  const page = { records, keys: 65, cursors: { run: "7" } };

  async function finish(steps: AsyncGenerator<void>): Promise<void> {
    while ((await steps.next()).done !== true);
  }

  /**
   * Creates an importer whose first items fail with `codes`. `sizes` records the number of items in
   * each request.
   */
  function importerWith(codes: status[]) {
    const sizes: number[] = [];
    async function send(items: ForeignSession[]): Promise<ImportResult[]> {
      sizes.push(items.length);
      const itemCodes = items.map(() => codes.shift());
      return await Promise.resolve(
        itemCodes.map((code) =>
          ImportResult.create(
            code === undefined ? { outcome: ImportOutcome.IMPORTED } : { error: { code } },
          ),
        ),
      );
    }
    return {
      sizes,
      importer: new Importer(
        { mapping: { format: "json", origin: "", attribute: { cart: "cart" } }, rate: 320, send },
        undefined,
      ),
    };
  }

  it("does not exceed the configured rate", async () => {
    const startedMs = performance.now();

    await finish(importerWith([]).importer.importPage(page));

    // At 320 per second, the first 64 sessions take 200 ms. The margin allows for timer rounding.
    expect(performance.now() - startedMs).toBeGreaterThan(190);
  });

  it("retries sessions that hit a limit, but not invalid ones", async () => {
    const { importer, sizes } = importerWith([status.RESOURCE_EXHAUSTED, status.INVALID_ARGUMENT]);

    await finish(importer.importPage(page));

    expect(sizes).toEqual([64, 1, 1]);
    expect(importer.progress.counts).toEqual({ imported: 64, refused: 1 });
  });

  it.each([
    ["is too deep for the stack", "[".repeat(50_000) + "]".repeat(50_000)],
    ["is too long to copy", JSON.stringify(["a".repeat(65_536)])],
  ])("continues after a value that %s", async (_name, cart) => {
    const { importer } = importerWith([]);
    const hostile = Buffer.from(`{"user_id":1,"cart":${cart}}`);
    const both = [hostile, value].map((bytes) => ({
      id: "",
      value: bytes,
      expiresAtMs: undefined,
    }));

    await finish(importer.importPage({ ...page, records: both }));

    expect(importer.progress.counts).toEqual({ imported: 1, refused: 1 });
  });

  it("sends sessions of 64 KiB one at a time", async () => {
    const { importer, sizes } = importerWith([]);
    const large = Buffer.from(JSON.stringify({ user_id: 1, cart: ["a".repeat(65_500)] }));
    const record = { id: "", value: large, expiresAtMs: undefined };

    await finish(importer.importPage({ ...page, records: [record, record] }));

    expect(sizes).toEqual([1, 1]);
  });

  it("does not move past a page that failed", async () => {
    const { importer } = importerWith([status.INTERNAL]);

    await expect(finish(importer.importPage(page))).rejects.toThrow(
      "The import stopped because the authority returned an error: ",
    );
    expect(importer.progress.cursors).toEqual({});
    expect(importer.progress.counts).toEqual({ imported: 63 });
  });
});

describe("the check of --unless and --map actor", () => {
  async function check(mapping: Partial<Mapping>, ...values: (string | Record<string, Buffer>)[]) {
    const records = values.map((value) => ({
      id: "old",
      value: typeof value === "string" ? Buffer.from(value) : value,
      expiresAtMs: undefined,
    }));
    const pages = Readable.from([{ records }]);
    return await findUnusedMarkers(pages, { format: "json", origin: "", ...mapping });
  }

  it.each(["data.mvoed", "data.move", "data.Moved", "data.movedd", "dada.moved", "moved"])(
    "refuses %s if sessions have data.moved",
    async (unless) => {
      await expect(check({ unless }, "{", '{"data":{"moved":true}}')).rejects.toThrow(
        `No session has the path ${unless}`,
      );
    },
  );

  it("refuses an actor in the wrong case, and a Spring attribute without its prefix", async () => {
    const actor = { map: { actor: "adminId" } };
    const marker = { format: "spring", unless: "moved" } as const;

    await expect(check(actor, '{"admin_id":1}')).rejects.toThrow("a field named admin_id");
    await expect(check(marker, hash({ "sessionAttr:moved": "true" }))).rejects.toThrow(
      "a field named sessionAttr:moved",
    );
  });

  it("accepts a path that some session has, and returns an unused path that resembles no field", async () => {
    const mapping = { unless: "moved", map: { actor: "impersonator.id" } };

    expect(await check(mapping, '{"id":1,"move":1}', '{"moved":null}')).toEqual([
      "impersonator.id",
    ]);
  });
});
