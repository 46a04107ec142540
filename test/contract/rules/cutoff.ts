import type { Revision } from "#server/session/revision.js";
import { type Cutoff, firstCutoff, strongerCutoff } from "#server/session/rules/cutoff.js";

import { around, type Row, rule } from "./rule.js";

/** A generation as production has it: Lua writes it as 1.764e+15 where it is not told otherwise. */
const GENERATION = 1_764_000_000_000_000;
const END = { reason: "admin", atMs: 0, initiatingEntity: "admin", reasonUser: "" } as const;

interface GivenCutoff {
  readonly generation: number;
  readonly sequence: number;
  readonly createdBeforeMs?: number;
}

/** The cutoff in a field of the head, as `revoke_scope` writes it. */
const FIELD = `
  local function field(c)
    local instant = c.createdBeforeMs and text(c.createdBeforeMs) or '-'
    return text(c.generation) .. '-' .. text(c.sequence) .. ' ' .. instant .. ' 0 admin admin - '
  end`;

function cutoffOf({ createdBeforeMs, ...place }: GivenCutoff, field = ""): Cutoff {
  const canExempt = field.startsWith("cut:s:");
  return { revision: revisionOf(place), createdBeforeMs, canExempt, end: END };
}

function revisionOf(place: { readonly generation: number; readonly sequence: number }): Revision {
  return { partition: 3, generation: place.generation, sequence: place.sequence };
}

interface CoveredSession {
  readonly generation: number;
  readonly sequence: number;
  /** The sequence at which it was issued before a cutoff spared it; absent if none did. */
  readonly first?: number;
  readonly createdAtMs: number;
  /** By the field of the head that holds it. TypeScript looks at them all. */
  readonly cutoffs: Readonly<Record<string, GivenCutoff>>;
}

function issued(sequence: number, cutoffs: CoveredSession["cutoffs"]): CoveredSession {
  return { generation: GENERATION, sequence, createdAtMs: 1_000, cutoffs };
}

const AT_5 = { "cut:a": { generation: GENERATION, sequence: 5 } };
const OF_SUBJECT_AT_5 = { "cut:s:S": { generation: GENERATION, sequence: 5 } };
const BEFORE_1000 = {
  "before:t:T": { generation: GENERATION, sequence: 5, createdBeforeMs: 1_000 },
};
const BY_5 = `${GENERATION}-5`;

const coveredRows: readonly Row<CoveredSession, string>[] = [
  ["there is none", issued(4, {}), "none"],
  ["its revision is after the session's", issued(4, AT_5), BY_5],
  ["its revision is the session's own", issued(5, AT_5), "none"],
  ["its revision is before the session's", issued(6, AT_5), "none"],
  ["it spared the session", { ...issued(5, OF_SUBJECT_AT_5), first: 4 }, "none"],
  ["it is of all, and another one spared the session", { ...issued(6, AT_5), first: 4 }, BY_5],
  [
    "it is of all, and the session was spared at a place after it",
    { ...issued(7, AT_5), first: 5 },
    "none",
  ],
  ["its generation is later", { ...issued(900, AT_5), generation: GENERATION - 1 }, BY_5],
  ["its generation is earlier", { ...issued(0, AT_5), generation: GENERATION + 1 }, "none"],
  ...around(
    "its instant, the session was created",
    (offset) => ({ ...issued(4, BEFORE_1000), createdAtMs: 1_000 + offset }),
    [BY_5, "none", "none"],
  ),
  [
    "its instant decides alone",
    { ...issued(0, BEFORE_1000), generation: GENERATION + 1, createdAtMs: 999 },
    BY_5,
  ],
  [
    "several cover the session: the first",
    issued(4, {
      "cut:a": { generation: GENERATION, sequence: 7 },
      "cut:t:T": { generation: GENERATION, sequence: 6 },
      "cut:c:C": { generation: GENERATION + 1, sequence: 0 },
    }),
    `${GENERATION}-6`,
  ],
  [
    "one covers the session and an earlier one does not",
    issued(5, {
      "cut:a": { generation: GENERATION, sequence: 5 },
      "cut:s:S": { generation: GENERATION, sequence: 8 },
    }),
    `${GENERATION}-8`,
  ],
];

/** The cutoff that ended a session. */
export const FIRST_CUTOFF = rule({
  title: "the cutoff of a session, where",
  stem: "cutoff",
  rows: coveredRows,
  typescript: ({ cutoffs, createdAtMs, first = Infinity, ...place }) => {
    const issued = revisionOf(place);
    const issuedFirst = { ...issued, sequence: Math.min(first, issued.sequence) };
    const given = Object.entries(cutoffs).map(([field, cutoff]) => cutoffOf(cutoff, field));
    const found = firstCutoff(given, { issued, issuedFirst, createdAtMs });
    return found === undefined ? "none" : `${found.revision.generation}-${found.revision.sequence}`;
  },
  lua: `${FIELD}
  local s = {
    tenant = 'T', client = 'C', subject = 'S',
    gen = given.generation, seq = given.sequence, created = given.createdAtMs,
    issued_first = given.first and text(given.generation) .. '-' .. text(given.first),
  }
  for name, cutoff in pairs(given.cutoffs) do
    cutoffs[name] = field(cutoff)
  end
  cutoff_fields(s)
  local e = first_cutoff(s)
  return e and e.revision or 'none'`,
});

interface Rivals {
  readonly existing?: GivenCutoff;
  readonly added: GivenCutoff;
}

function byRevision(sequence: number, generation = GENERATION): Rivals {
  return {
    existing: { generation: GENERATION, sequence: 5 },
    added: { generation, sequence },
  };
}

function byInstant(createdBeforeMs: number, sequence: number): Rivals {
  return {
    existing: { generation: GENERATION, sequence: 5, createdBeforeMs: 1_000 },
    added: { generation: GENERATION, sequence, createdBeforeMs },
  };
}

const strongerRows: readonly Row<Rivals, "added" | "existing">[] = [
  ["the only one", { added: { generation: GENERATION, sequence: 1 } }, "added"],
  ["of an earlier revision", byRevision(4), "existing"],
  ["of the same revision", byRevision(5), "existing"],
  ["of a later revision", byRevision(6), "added"],
  ["of a later generation", byRevision(0, GENERATION + 1), "added"],
  ["of an earlier generation", byRevision(900, GENERATION - 1), "existing"],
  ...around("the instant of the other", (offset) => byInstant(1_000 + offset, 4), [
    "existing",
    "existing",
    "added",
  ] as const),
  ["of an earlier instant and a later revision", byInstant(999, 6), "existing"],
];

/** The cutoff that a scope keeps of two. */
export const STRONGER_CUTOFF = rule({
  title: "an added cutoff",
  stem: "cutoff",
  rows: strongerRows,
  typescript: ({ existing, added }) => {
    const rival = existing && cutoffOf(existing);
    return strongerCutoff(rival, cutoffOf(added)) === rival ? "existing" : "added";
  },
  lua: `${FIELD}
  local added = {
    gen = given.added.generation, seq = given.added.sequence, instant = given.added.createdBeforeMs,
  }
  local existing = given.existing and field(given.existing)
  return is_stronger_cutoff(added, existing) and 'added' or 'existing'`,
});
