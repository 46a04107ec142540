// One operation of the store has one stem on every shelf: its script, its file in each store, its
// command and its facts. Files that are missing or more are listed here, each with its reason.

import { readdirSync, readFileSync } from "node:fs";

import { SCHEMA } from "#server/store/redis/link/keys.js";
import { describe, expect, it } from "vitest";

import { ROOT } from "../fixtures/child.js";
import { filesUnder } from "./support/files.js";

const README = readFileSync(`${ROOT}server/src/store/README.md`, "utf8");

/** The rows of the table of stems: a stem, the calls of it, and the files that make them. */
const ROWS = [...README.matchAll(/^\| `([a-z]+-[a-z]+)` +\| ([^|]+)\| ([^|]+)\|$/gm)].map(
  ([, stem = "", methods = "", callers = ""]) => ({
    stem,
    /** As the RPC layer spells the calls: `store` is the sessions or all of it, `trail` the audit. */
    calls: inCode(methods).map((method) =>
      method.replace(/^audit\./, "trail.").replace(/^(?:sessions\.)?(?=\w+$)/, "store."),
    ),
    callers: inCode(callers),
  }),
);

/** The text that stands in code in a cell. */
function inCode(cell: string): string[] {
  return [...cell.matchAll(/`([^`]+)`/g)].map(([, text]) => String(text));
}

const STEMS = ROWS.map(({ stem }) => stem);

const BESIDE_INTERFACE = "its types stand with their interface, in the folder above";

interface Shelf {
  readonly folder: string;
  readonly file: (stem: string) => string;
  /** Stems without a file here. */
  readonly missing?: Readonly<Record<string, string>>;
  /** Files here that are no operation. */
  readonly more?: Readonly<Record<string, string>>;
}

const SHELVES: readonly Shelf[] = [
  {
    folder: "server/lua",
    file: (stem) => `${stem.replaceAll("-", "_")}.lua`,
    more: {
      "export_audit.lua": "read_audit from the other end, for the second sink",
      "reassert_events.lua": "no operation: it says again what a failover lost",
      "recall_events.lua": "no operation: it reads what may have to be said again",
      "check_rights.lua": "no operation: it says what the user in Redis is denied, for the log",
      "validate_readonly.lua": "validate_session without a write, where Redis refuses every write",
      "README.md": "the keys and rules of all scripts",
    },
  },
  {
    folder: "server/src/store/redis",
    file: (stem) => `${stem}.ts`,
    more: {
      "redis-store.ts": "the store itself",
      "redis-log.ts": "the deployment's name and the listeners, which outlive a pull",
    },
  },
  {
    folder: "server/src/store/memory",
    file: (stem) => `${stem}.ts`,
    more: { "memory-store.ts": "the store itself" },
  },
  {
    folder: "server/src/store/commands",
    file: (stem) => `${stem}.ts`,
    missing: {
      "read-session": "its command is an id, its result session-record.ts",
      "reap-sessions": "its command is two numbers",
      "pull-revocations": BESIDE_INTERFACE,
      "append-denied": BESIDE_INTERFACE,
      "read-audit": BESIDE_INTERFACE,
      "set-incident": BESIDE_INTERFACE,
      "export-archive": BESIDE_INTERFACE,
      "read-statistics": BESIDE_INTERFACE,
      "measure-partition": BESIDE_INTERFACE,
    },
    more: {
      "audit-origin.ts": "part of every command: who asked for it",
      "precondition.ts": "part of every command that names a session: whose it must be",
      "request.ts": "part of every command that can be repeated",
      "revocation-cause.ts": "part of every command that revokes",
      "session-record.ts": "part of every result that shows a session",
    },
  },
  {
    folder: "test/contract/facts",
    file: (stem) => `${stem}.ts`,
    missing: {
      "append-denied": "in audit.ts",
      "read-audit": "in audit.ts",
    },
    more: {
      "audit.ts": "the entries that all operations leave",
      "audit-export.ts": "the second sink's half of read-audit",
      "audit-expiries.ts": "the entries that expiries leave",
      "audit-shares.ts": "who gives way in a full audit trail",
      "clock.ts": "the time of a partition while its clock is set, in all operations",
      "device-limit.ts": "the limit of a subject's sessions on one device",
      "shipped-policies.ts": "the timeouts of the shipped policies, against NIST's",
      "large-index.ts": "the limit of a subject that has far more sessions",
      "follow-session.ts": "the questions of followers, which validate-session answers",
      "recover-session.ts": "recoveries, which create-session makes",
      "model.ts": "random sequences of all operations against a model",
      "tenant-cap.ts": "the cap of a tenant over creations and all that ends a session",
      "tenants.ts": "foreign sessions in all operations that may meet one",
    },
  },
];

describe("the shelves of the store", () => {
  it("are found in the table of stems", () => {
    expect(STEMS.length).toBeGreaterThan(0);
    expect(new Set(STEMS).size).toBe(STEMS.length);
  });

  it.each(SHELVES)("have each stem and nothing else: $folder", (shelf) => {
    const { folder, file, missing = {}, more = {} } = shelf;
    const expected = STEMS.filter((stem) => !(stem in missing)).map(file);

    expect(filesIn(folder)).toEqual([...expected, ...Object.keys(more)].sort());
  });

  it.each(SHELVES)("except only what there is: $folder", ({ missing = {} }) => {
    expect(Object.keys(missing).filter((stem) => !STEMS.includes(stem))).toEqual([]);
  });

  it.each(ROWS.filter(({ callers }) => callers.some((path) => path.startsWith("rpc/"))))(
    "$stem is called by the files of rpc that the table names, and by no other",
    ({ calls, callers }) => {
      const call = new RegExp(`\\b(?:${calls.join("|").replaceAll(".", "\\.")})\\(`);

      const calling = filesUnder("server/src/rpc", ".ts").filter(({ text }) => call.test(text));

      const paths = calling.map(({ path }) => path.slice("server/src/".length));
      expect(paths.sort()).toEqual([...callers].sort());
    },
  );
});

describe("the schema of the data", () => {
  it("is one number in the scripts and in TypeScript", () => {
    const library = readFileSync(`${ROOT}server/lua/lib/log.lua`, "utf8");

    expect(/^local SCHEMA = (\d+)$/m.exec(library)?.[1]).toBe(String(SCHEMA));
  });
});

function filesIn(folder: string): string[] {
  return readdirSync(ROOT + folder, { withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ name }) => name)
    .sort();
}
