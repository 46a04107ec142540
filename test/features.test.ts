// The rows of the table of features. That the tests they name are there is checked with the labels.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { ROOT } from "../fixtures/child.js";
import { citationsIn } from "./support/labels.js";

/** The number of rows in each part. They are never more, as the descriptions do not change. */
const LENGTHS = [24, 61, 30, 40, 55];
const IDS = LENGTHS.flatMap((length, part) =>
  Array.from({ length }, (_, index) => `${part}.${index + 1}`),
);

const PAGE = readFileSync(join(ROOT, "test/FEATURES.md"), "utf8");

/** Every row with a number in its first cell. */
const ROWS = PAGE.split("\n")
  .filter((line) => /^\| *\d/.test(line))
  .map((line) => {
    const [id = "", feature = "", state = "", why = "", ...more] = line.slice(2, -2).split(" | ");
    return { id, feature, state, why, more };
  });

/** The kinds of work that the head of the page names as coming. */
const WORKS = [...PAGE.matchAll(/^- \*\*The ([a-z]+)\*\*:/gm)].map(([, name]) => String(name));

/** The last cell of each state. */
const REASONS: Readonly<Record<string, (why: string) => boolean>> = {
  // A page is shown by a link, and that its heading is there is checked with all links.
  shown: (why) =>
    citationsIn({ path: "", text: why }).length > 0 || /\]\([^)]+\.md#[^)]+\)/.test(why),
  "not yet": (why) => WORKS.some((work) => new RegExp(`^With the ${work}\\b`).test(why)),
  out: (why) => /^[A-Z][^`]{20,}/.test(why),
};

describe("the table of features", () => {
  it("has each row once, in order", () => {
    expect(ROWS.map(({ id }) => id)).toEqual(IDS);
  });

  it("has a test, a coming work or a reason in each row", () => {
    const unfounded = ROWS.filter(
      ({ feature, state, why, more }) =>
        feature === "" || more.length > 0 || REASONS[state]?.(why) !== true,
    );

    expect(WORKS.length).toBeGreaterThan(0);
    expect(unfounded.map(({ id }) => id)).toEqual([]);
  });

  it("names no work as coming that brings nothing", () => {
    const idle = WORKS.filter(
      (work) => !ROWS.some(({ why }) => why.startsWith(`With the ${work}`)),
    );

    expect(idle).toEqual([]);
  });
});
