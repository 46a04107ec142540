import type { Revision } from "#server/session/revision.ts";
import { type Cutoff, firstCutoff, strongerCutoff } from "#server/session/rules/cutoff.ts";

import { around, type Row, rule } from "./rule.ts";

/**
 * A realistic generation number. It is large enough that Lua formats it as 1.764e+15 by default.
 */
const GENERATION = 1_764_000_000_000_000;
const END = { reason: "admin", atMs: 0, initiatingEntity: "admin", reasonUser: "" } as const;

interface GivenCutoff {
  readonly generation: number;
  readonly sequence: number;
  readonly createdBeforeMs?: number;
}

/** Lua code that encodes a cutoff as `revoke_scope` stores it in the partition's head hash. */
const FIELD = `
  local function field(c)
    local instant = c.createdBeforeMs and text(c.createdBeforeMs) or '-'
    return text(c.generation) .. '-' .. text(c.sequence) .. ' ' .. instant .. ' 0 admin admin - '
  end`;

function cutoffOf({ createdBeforeMs, ...revision }: GivenCutoff, field = ""): Cutoff {
  const canExempt = field.startsWith("cut:s:");
  return { revision: revisionOf(revision), createdBeforeMs, canExempt, end: END };
}

function revisionOf(revision: {
  readonly generation: number;
  readonly sequence: number;
}): Revision {
  return { partition: 3, generation: revision.generation, sequence: revision.sequence };
}

interface CoveredSession {
  readonly generation: number;
  readonly sequence: number;
  /** The session's original issue sequence, if a cutoff has since exempted and reissued it. */
  readonly first?: number;
  readonly createdAtMs: number;
  /** The cutoffs, keyed by their field in the head hash. The TypeScript rule checks all of them. */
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
  ["a session is not revoked if there is no cutoff", issued(4, {}), "none"],
  ["a cutoff revokes a session issued at an earlier revision", issued(4, AT_5), BY_5],
  [
    "a cutoff does not revoke a session issued at the cutoff's own revision",
    issued(5, AT_5),
    "none",
  ],
  ["a cutoff does not revoke a session issued at a later revision", issued(6, AT_5), "none"],
  [
    "a subject cutoff does not revoke the session that it exempted",
    { ...issued(5, OF_SUBJECT_AT_5), first: 4 },
    "none",
  ],
  [
    "a global cutoff revokes an older session even if a later subject cutoff exempted it",
    { ...issued(6, AT_5), first: 4 },
    BY_5,
  ],
  [
    "a global cutoff does not revoke an exempted session first issued at the cutoff's revision",
    { ...issued(7, AT_5), first: 5 },
    "none",
  ],
  [
    "a cutoff revokes a session from an earlier log generation",
    { ...issued(900, AT_5), generation: GENERATION - 1 },
    BY_5,
  ],
  [
    "a cutoff does not revoke a session from a later log generation",
    { ...issued(0, AT_5), generation: GENERATION + 1 },
    "none",
  ],
  ...around(
    (when, found) =>
      `a session created ${when} a cutoff's createdBefore time is ${found === "none" ? "not revoked" : "revoked"}`,
    (offset) => ({ ...issued(4, BEFORE_1000), createdAtMs: 1_000 + offset }),
    [BY_5, "none", "none"],
  ),
  [
    "a createdBefore cutoff revokes by creation time, regardless of the session's revision",
    { ...issued(0, BEFORE_1000), generation: GENERATION + 1, createdAtMs: 999 },
    BY_5,
  ],
  [
    "the earliest cutoff is reported if several cover the session",
    issued(4, {
      "cut:a": { generation: GENERATION, sequence: 7 },
      "cut:t:T": { generation: GENERATION, sequence: 6 },
      "cut:c:C": { generation: GENERATION + 1, sequence: 0 },
    }),
    `${GENERATION}-6`,
  ],
  [
    "an earlier cutoff that does not cover the session is skipped for one that does",
    issued(5, {
      "cut:a": { generation: GENERATION, sequence: 5 },
      "cut:s:S": { generation: GENERATION, sequence: 8 },
    }),
    `${GENERATION}-8`,
  ],
];

/** Finds the cutoff (group revocation) that revoked a session. */
export const FIRST_CUTOFF = rule({
  title: "which cutoff (group revocation) revokes a session",
  fileName: "cutoff",
  rows: coveredRows,
  typescript: ({ cutoffs, createdAtMs, first = Infinity, ...revision }) => {
    const issued = revisionOf(revision);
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

interface CutoffPair {
  readonly existing?: GivenCutoff;
  readonly added: GivenCutoff;
}

function byRevision(sequence: number, generation = GENERATION): CutoffPair {
  return {
    existing: { generation: GENERATION, sequence: 5 },
    added: { generation, sequence },
  };
}

function byInstant(createdBeforeMs: number, sequence: number): CutoffPair {
  return {
    existing: { generation: GENERATION, sequence: 5, createdBeforeMs: 1_000 },
    added: { generation: GENERATION, sequence, createdBeforeMs },
  };
}

const strongerRows: readonly Row<CutoffPair, "added" | "existing">[] = [
  [
    "a new cutoff is stored if the scope has none",
    { added: { generation: GENERATION, sequence: 1 } },
    "added",
  ],
  [
    "a new cutoff with an earlier revision does not replace the stored one",
    byRevision(4),
    "existing",
  ],
  [
    "a new cutoff with the same revision does not replace the stored one",
    byRevision(5),
    "existing",
  ],
  ["a new cutoff with a later revision replaces the stored one", byRevision(6), "added"],
  [
    "a new cutoff from a later log generation replaces the stored one",
    byRevision(0, GENERATION + 1),
    "added",
  ],
  [
    "a new cutoff from an earlier log generation does not replace the stored one",
    byRevision(900, GENERATION - 1),
    "existing",
  ],
  ...around(
    (when, kept) =>
      `the ${kept} cutoff is kept if the added one's createdBefore is ${when} the existing one's`,
    (offset) => byInstant(1_000 + offset, 4),
    ["existing", "existing", "added"] as const,
  ),
  [
    "a new cutoff with an earlier createdBefore time loses, even with a later revision",
    byInstant(999, 6),
    "existing",
  ],
];

/** Decides which of two cutoffs for the same scope is stored. */
export const STRONGER_CUTOFF = rule({
  title: "which of two cutoffs (group revocations) for one scope is kept",
  fileName: "cutoff",
  rows: strongerRows,
  typescript: ({ existing, added }) => {
    const stored = existing && cutoffOf(existing);
    return strongerCutoff(stored, cutoffOf(added)) === stored ? "existing" : "added";
  },
  lua: `${FIELD}
  local added = {
    gen = given.added.generation, seq = given.added.sequence, instant = given.added.createdBeforeMs,
  }
  local existing = given.existing and field(given.existing)
  return is_stronger_cutoff(added, existing) and 'added' or 'existing'`,
});
