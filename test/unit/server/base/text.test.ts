import { decodeText } from "#server/base/text.ts";
import { expect, it } from "vitest";

const TEXT = "id: zoë\nkey: 😀\n";

it.each([
  ["UTF-8", Buffer.from(TEXT)],
  ["UTF-8 with a byte-order mark", Buffer.from(`\ufeff${TEXT}`)],
  ["CRLF", Buffer.from(TEXT.replaceAll("\n", "\r\n"))],
  ["CR", Buffer.from(TEXT.replaceAll("\n", "\r"))],
  ["UTF-16LE with a mark", Buffer.from(`\ufeff${TEXT}`, "utf16le")],
  ["UTF-16BE with a mark", Buffer.from(`\ufeff${TEXT}`, "utf16le").swap16()],
])("decodeText reads %s", (_name, bytes) => {
  expect(decodeText(bytes, "a.yaml")).toBe(TEXT);
});

it.each([
  ["UTF-16LE without a mark", Buffer.from(TEXT, "utf16le")],
  ["UTF-16BE without a mark", Buffer.from(TEXT, "utf16le").swap16()],
  [
    "UTF-16 that was appended to UTF-8",
    Buffer.concat([Buffer.from(TEXT), Buffer.from(TEXT, "utf16le")]),
  ],
])("decodeText refuses %s, and names the file and the fix", (_name, bytes) => {
  expect(() => decodeText(bytes, "a.yaml")).toThrow(
    /^Cannot read a\.yaml: .* UTF-16 without a byte-order mark does: save it as UTF-8$/,
  );
});

it("decodeText marks bytes that are not UTF-8 instead of guessing their encoding", () => {
  expect(decodeText(Buffer.from("zoë\n", "latin1"), "a.yaml")).toBe("zo\ufffd\n");
});
