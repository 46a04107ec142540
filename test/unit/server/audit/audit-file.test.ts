import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { createAuditFile } from "#server/audit/audit-file.ts";
import type { FileSink } from "#server/audit/file-sink.ts";
import type { AuditTrail } from "#server/store/audit-trail.ts";
import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import type { Store } from "#server/store/store.ts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { CollectedLog } from "../../../kit/telemetry/collected-log.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { ManualClock } from "../../../kit/time/manual-clock.ts";

const CALL = { method: "coatcheck.v1.SessionService/GetSession", caller: "shop" };

/** Linux has a disk that is always full. Elsewhere, a directory stands in as an unwritable file. */
const FULL = existsSync("/dev/full") ? "/dev/full" : tmpdir();

let folder: string;
let path: string;
let clock: ManualClock;
let log: CollectedLog;
let store: Store;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "coatcheck-audit-"));
  path = join(folder, "audit.jsonl");
  clock = new ManualClock();
  log = new CollectedLog();
  store = makeStore();
});

afterEach(async () => {
  await store.close();
  rmSync(folder, { recursive: true });
});

function makeStore(auditLength = 1_000): Store {
  const bounds = { maxStalenessMs: 3_000, logRetention: 100, reapIntervalMs: 0 };
  return createMemoryStore({ clock, ...bounds, auditLength });
}

function open(trail: Pick<AuditTrail, "export"> = store.audit): FileSink {
  return createAuditFile(trail, { path, clock, log });
}

async function deny(...eventIds: readonly string[]): Promise<void> {
  const call = {
    ...CALL,
    tenantId: "acme",
    sessionId: "",
    reasonAdmin: "line\nend",
    statusCode: 7,
  };
  for (const [partition, eventId] of eventIds.entries()) {
    await store.audit.appendDenied(partition, [{ ...call, eventId }]);
  }
}

/** The ids in the file, sorted because the audit streams have no common order. */
function written(from = path): readonly string[] {
  const lines = readFileSync(from, "utf8")
    .split("\n")
    .filter((line) => line !== "");
  return lines
    .flatMap((line) => {
      const entry = JSON.parse(line) as { readonly event_id?: string };
      return entry.event_id ?? [];
    })
    .sort();
}

describe("the audit file", () => {
  it("receives each entry once, as a JSON line, across polls", async () => {
    const file = open();
    file.start();
    await deny("a", "b");
    clock.advance(1_000);
    await eventually(() => file.written === 2);
    await deny("c");
    await file.stop();

    expect(written()).toEqual(["a", "b", "c"]);
    expect(readFileSync(path, "utf8").split("\n")[0]).toBe(
      `{"at":"${new Date(clock.wallMs() - 1_000).toISOString()}","event_id":"a",` +
        `"method":"${CALL.method}","caller":"shop","tenant_id":"acme",` +
        '"reason_admin":"line\\nend","status":"PERMISSION_DENIED"}',
    );
  });

  it("is recreated after a rename, and starts a new line after a partial one", async () => {
    await deny("a");
    await open().stop();
    renameSync(path, `${path}.1`);
    await deny("b");
    await open().stop();
    writeFileSync(path, '{"event_id":"hal', { flag: "a" });
    await deny("c");
    await open().stop();

    expect(written(`${path}.1`)).toEqual(["a"]);
    const [, half, last] = readFileSync(path, "utf8").split("\n");
    expect([half, last]).toEqual(['{"event_id":"hal', expect.stringContaining('"event_id":"c"')]);
  });

  it("repeats entries that a crashed instance did not acknowledge, and skips none", async () => {
    await deny("a", "b");
    let isDead = false;
    const dying = open({
      export: async (step) => {
        isDead ||= step.written !== undefined;
        if (isDead) throw new Error("killed");
        return await store.audit.export(step);
      },
    });
    await dying.stop();
    clock.advance(10_000);

    await open().stop();

    expect(written()).toEqual(["a", "a", "b"]);
  });

  it("exports the other partitions if one cannot be read", async () => {
    await deny("a", "b", "c");
    const file = open({
      export: async (step) => {
        if (step.partition === 1) throw new Error("its slot is being moved");
        return await store.audit.export(step);
      },
    });

    await file.stop();

    expect(written()).toEqual(["a", "c"]);
  });

  it("does not let a busy partition starve the others", async () => {
    await deny("a", "other");
    const busy: string[] = [];
    const file = open({
      export: async (step) => {
        if (step.partition === 0 && step.written !== undefined && busy.length < 12) {
          const id = `busy-${busy.length}`;
          busy.push(id);
          await deny(id);
        }
        return await store.audit.export(step);
      },
    });

    await file.stop();

    expect(written()).toEqual(["a", ...busy.toSorted(), "other"]);
    expect(readFileSync(path, "utf8")).toMatch(/"other".*"busy-11"/s);
  });

  it("is shared by two instances without lost or duplicate entries", async () => {
    const ids = Array.from({ length: 16 }, (_, index) => String.fromCharCode(97 + index));
    await deny(...ids);
    const [one, other] = [open(), open()];

    await Promise.all([one.stop(), other.stop()]);

    expect(written()).toEqual(ids);
    expect(one.written + other.written).toBe(ids.length);
  });

  it("reports missed entries in the file and in the log", async () => {
    await store.close();
    store = makeStore(2);
    await open().stop();
    for (const id of ["m1", "m2", "m3", "a", "b"]) await deny(id);

    await open().stop();

    expect(written()).toEqual(["a", "b"]);
    expect(readFileSync(path, "utf8").split("\n")[0]).toBe(
      '{"missed":3,"partition":0,"stream":"denied"}',
    );
    expect(log.entries).toContainEqual(
      expect.objectContaining({ level: "warn", fields: { missed: 3 } }),
    );
  });

  it("logs once when writes start to fail, and once when they recover", async () => {
    const missing = join(folder, "missing");
    path = join(missing, "audit.jsonl");
    const file = open();
    file.start();
    await deny("a");
    clock.advance(1_000);
    await eventually(() => file.isFailing && clock.timerCount > 0);
    clock.advance(30_000);
    await eventually(() => clock.timerCount > 0);

    expect(log.entries).toMatchObject([{ level: "error", fields: { reason: "ENOENT" } }]);
    mkdirSync(missing);
    clock.advance(30_000);
    await eventually(() => file.written === 1 && !file.isFailing);
    await file.stop();

    expect(written()).toEqual(["a"]);
    expect(log.entries.map(({ level }) => level)).toEqual(["error", "info"]);
  });

  it("leaves entries to other exporters while its own disk is full", async () => {
    await deny("a");
    const good = path;
    path = FULL;
    const full = open();
    await full.stop();
    expect([full.isFailing, full.written]).toEqual([true, 0]);
    path = good;
    clock.advance(10_000);

    await open().stop();

    expect(written()).toEqual(["a"]);
  });
});
