import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { readSessionIds } from "#server/cli/common/session-list.ts";
import { formatToken } from "#server/session/token.ts";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

const [A, B] = ["00aaaaaaaaaaaaaaaaaaaaaA", "0fbbbbbbbbbbbbbbbbbbbbbB"];
let path = "";

beforeEach(() => {
  path = join(mkdtempSync(join(tmpdir(), "coatcheck-list-")), "ids.txt");
  vi.spyOn(process.stderr, "write").mockReturnValue(true);
});

afterEach(() => {
  vi.restoreAllMocks();
  rmSync(join(path, ".."), { recursive: true });
});

function read(content: string | Buffer): readonly string[] {
  writeFileSync(path, content);
  return readSessionIds(path);
}

describe("a list of session ids", () => {
  it.each([
    ["blank lines, spaces and duplicates", `\n ${A}\t\n\n${B}\n${A}`],
    ["CR line ends", `${A}\r${B}\r`],
    ["a header and quotes", `\ufeff"Session ID"\r\n"${A}"\r\n'${B}',\r\n`],
    ["UTF-16", Buffer.from(`\ufeffsession_id\r\n${A}\r\n${B}\r\n`, "utf16le")],
    ["a spreadsheet's empty cells", `sep=;\nSitzung;;\n="${A}";;\n${B};;\n;;\n`],
    ["comments", `# stolen kiosk\n${A}\n# and\n${B}\n`],
    ["the rule of psql", ` session_id \n------------\n ${A}\n ${B}\n`],
    ["the frame of mysql", `+----+\n| id |\n+----+\n| ${A} |\n| ${B} |\n+----+\n`],
    ["the lines of find --ids --json", `{"session_id":"${A}"}\n{"session_id":"${B}"}\n`],
  ])("can have %s", (_name, content) => {
    expect(read(content)).toEqual([A, B]);
  });

  it.each([
    [`${A}\n\n(1 row)\n`, "line 3 is not a session id"],
    [`${A}\nsession_id\n`, "line 2 is not a session id"],
    [`${A.slice(2)}\n${B}\n`, "line 1 is not a session id"],
    [`${A.slice(0, 10)}\n${B}\n`, "line 1 is not a session id"],
    [`${A},${B}\n`, "line 1 has several columns"],
    [`id,subject\n${A},ada\n`, "line 2 has several columns"],
  ])("is refused if it is %j", (content, problem) => {
    expect(() => read(content)).toThrow(problem);
  });

  it("is refused if it has a token, which the error does not show", () => {
    expect(() => read(formatToken(A, "s".repeat(43)))).toThrow(
      new RegExp(`^Cannot use ${path}. No session was revoked.\\s+line 1 is a token; [a-z ]+$`),
    );
  });

  it("is refused above 32 MiB", () => {
    expect(() => read(Buffer.alloc(32 * 1024 * 1024 + 1, A))).toThrow(
      "larger than the limit of 33554432 bytes",
    );
  });
});
