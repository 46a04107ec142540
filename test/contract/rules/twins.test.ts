// Each rule has one name: its table, its TypeScript and its Lua are found by it, and the heads
// of the two say so.

import { readdirSync, readFileSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { ROOT } from "../../../fixtures/child.js";
import { RULES } from "./rules.js";

const STEMS = [...new Set(RULES.map(({ stem }) => stem))];

describe("the rules", () => {
  it.each(STEMS)("%s is told in both languages, each naming the other and the table", (stem) => {
    const library = `lua/lib/${stem.replaceAll("-", "_")}.lua`;
    const table = `test/contract/rules/${stem}.ts`;

    const typescript = readFileSync(`${ROOT}server/src/session/rules/${stem}.ts`, "utf8");
    const lua = readFileSync(`${ROOT}server/${library}`, "utf8");

    expect(typescript).toContain(library);
    expect(typescript).toContain(table);
    expect(lua).toContain(`server/src/session/rules/${stem}.ts`);
    expect(lua).toContain(table);
  });

  it("that a head names are all run", () => {
    const heads = ["server/src/session/rules", "server/lua/lib"].flatMap((folder) =>
      readdirSync(ROOT + folder).map((name) => readFileSync(`${ROOT}${folder}/${name}`, "utf8")),
    );

    const named = heads.flatMap((text) =>
      [...text.matchAll(/test\/contract\/rules\/([a-z-]+)\.ts/g)].map(([, stem]) => stem),
    );

    expect([...new Set(named)].sort()).toEqual([...STEMS].sort());
  });
});
