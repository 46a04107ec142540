import { decodeText } from "#server/base/text.js";
import { expect, it } from "vitest";

const TEXT = "id: zoë\nkey: 😀\n";

it.each([
  ["UTF-8", Buffer.from(TEXT)],
  ["UTF-8 with a byte-order mark", Buffer.from(`\ufeff${TEXT}`)],
  ["CRLF", Buffer.from(TEXT.replaceAll("\n", "\r\n"))],
  ["CR", Buffer.from(TEXT.replaceAll("\n", "\r"))],
  ["UTF-16LE with a mark", Buffer.from(`\ufeff${TEXT}`, "utf16le")],
  ["UTF-16BE with a mark", Buffer.from(`\ufeff${TEXT}`, "utf16le").swap16()],
  ["UTF-16LE without a mark", Buffer.from(TEXT, "utf16le")],
  ["UTF-16BE without a mark", Buffer.from(TEXT, "utf16le").swap16()],
])("decodeText reads %s", (_name, bytes) => {
  expect(decodeText(bytes)).toBe(TEXT);
});

it("decodeText marks bytes that are not UTF-8 instead of guessing their encoding", () => {
  expect(decodeText(Buffer.from("zoë\n", "latin1"))).toBe("zo\ufffd\n");
});
