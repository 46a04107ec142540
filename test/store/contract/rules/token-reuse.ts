import { isReuse } from "#server/session/rules/token-reuse.ts";

import { around, type Row, rule } from "./rule.ts";

interface Retired {
  readonly endedAtMs: number;
  readonly nowMs: number;
}

const ENDED_MS = 1_764_000_000_000;

const rows: readonly Row<Retired, boolean>[] = [
  [
    "a token presented at the moment it is retired does not count as reused",
    { endedAtMs: ENDED_MS, nowMs: ENDED_MS },
    false,
  ],
  ...around(
    (when, isReused) =>
      `a retired token presented ${when} the end of its 30 s tolerance ${isReused ? "counts" : "does not count"} as reused`,
    (offset) => ({ endedAtMs: ENDED_MS, nowMs: ENDED_MS + 30_000 + offset }),
    [false, true, true],
  ),
];

/** Decides whether presenting a retired token counts as reuse. */
export const TOKEN_REUSE = rule({
  title: "whether a retired token counts as reused",
  fileName: "token-reuse",
  rows,
  typescript: ({ endedAtMs, nowMs }) => isReuse(endedAtMs, nowMs),
  lua: `
  now = given.nowMs
  return is_reuse(given.endedAtMs)`,
});
