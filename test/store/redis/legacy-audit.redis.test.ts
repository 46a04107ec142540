// Redis only: the audit trail that the first release kept in streams is listed, exported, verified
// and expired beside the current one.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { createAuditFile } from "#server/audit/audit-file.ts";
import { systemClock } from "#server/base/clock.ts";
import { silentLog } from "#server/base/log.ts";
import { listAuditEvents } from "#server/rpc/admin/list-audit-events.ts";
import { AUDIT_RETENTION_MS, type ExportBatch } from "#server/store/audit-trail.ts";
import { inspectAuditTrail } from "#server/store/redis/doctor/audit-trail.ts";
import { ListAuditEventsRequest } from "@coatcheck/proto";
import { beforeEach, describe, expect, inject, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { withLeastPrivilege } from "../../kit/redis/acl.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import { PARTITION, START_MS, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

const adminUrl = inject("redisUrl");
const AUDIT = { method: "coatcheck.v1.SessionService/CreateSession", caller: "login" };

let harness: RedisHarness;
let world: World;
let stream: string;

beforeEach(async () => {
  ({ harness, world } = await openWorld(await withLeastPrivilege(adminUrl), { adminUrl }));
  stream = harness.keys.head(PARTITION).replace(/head$/, "audit");
});

/**
 * The Lua function `append_audit` of commit 12c9e9ef, changed to take the time and the fields as
 * arguments.
 */
const APPEND_LEGACY = `
local last = redis.call('HGET', KEYS[1], 'audit')
local content, fields = { last and string.match(last, ' (%x+)$') or '', ARGV[1] }, { unpack(ARGV, 2) }
for position = 1, #fields, 2 do
  content[#content + 1] = fields[position] .. ' ' .. #fields[position + 1] .. ':' .. fields[position + 1]
end
local chain = redis.sha1hex(table.concat(content, '\\n'))
fields[#fields + 1] = 'chain'
fields[#fields + 1] = chain
redis.call('XADD', KEYS[2], ARGV[1] .. '-*', unpack(fields))
redis.call('HSET', KEYS[1], 'audit', ARGV[1] .. ' ' .. chain)`;

/** Appends an entry in the first release's format, `atMs` after the start of the test's time. */
async function appendLegacy(atMs: number, subject: string): Promise<void> {
  const keys = [harness.keys.head(PARTITION), stream];
  const fields = ["id", `e-${subject}`, "tenant", "acme", "subject", subject];
  await harness.redis.eval(APPEND_LEGACY, 2, ...keys, START_MS + atMs, ...fields);
}

async function appendCurrent(atMs: number): Promise<void> {
  await world.setTime(atMs);
  await world.create({ subject: "now", audit: AUDIT, policy: { maxSessionsPerSubject: 0 } });
}

/**
 * Lists the subjects of the audit entries on all pages, newest first. An entry in the current
 * format has the subject "now" in these tests.
 */
async function list(request: Partial<ListAuditEventsRequest> = {}): Promise<readonly string[]> {
  const subjects: string[] = [];
  let pageToken = "";
  do {
    const page = await listAuditEvents(
      harness.store.audit,
      ListAuditEventsRequest.fromPartial({ ...request, pageToken }),
      { check: () => undefined },
    );
    subjects.push(...page.events.map(({ subject }) => subject));
    pageToken = page.nextPageToken;
  } while (pageToken !== "");
  return subjects;
}

const STEP = { partition: PARTITION, stream: "audit", exporter: "one", claimMs: 0 } as const;

async function exportAfter(batch?: ExportBatch, limit = 2): Promise<ExportBatch | undefined> {
  return await harness.store.audit.export({ ...STEP, limit, written: batch?.mark });
}

function subjectsOf(batch: ExportBatch | undefined): readonly string[] | undefined {
  return batch?.entries.map(({ subject }) => subject);
}

describe("listing an audit trail that has legacy entries", () => {
  it.each([1, 2, 3, 50])("merges both formats by time, in pages of %i", async (pageSize) => {
    await appendLegacy(1, "a");
    await appendCurrent(2);
    await appendCurrent(3);
    await appendCurrent(3);
    await appendLegacy(3, "b");
    await appendLegacy(3, "c");
    await appendCurrent(4);
    await appendLegacy(5, "d");

    expect(await list({ pageSize })).toEqual(["d", "now", "c", "b", "now", "now", "now", "a"]);
  });

  it("returns all of 1,100 entries that share one millisecond, as after a clock was set back", async () => {
    const subjects = Array.from({ length: 1_100 }, (_, index) => String(index));
    await Promise.all(subjects.map((subject) => appendLegacy(1, subject)));

    expect(await list({ pageSize: 100 })).toEqual(subjects.toReversed());
    expect(await list({ subject: "3" })).toEqual(["3"]);
  });

  it("filters by subject, tenant and time", async () => {
    await appendLegacy(1_000, 'zoë/"1"');
    await appendLegacy(2_000, "b");
    const since = { seconds: BigInt(START_MS / 1_000 + 2), nanos: 0 };

    expect(await list({ subject: 'zoë/"1"' })).toEqual(['zoë/"1"']);
    expect(await list({ tenantId: "other" })).toEqual([]);
    expect(await list({ since })).toEqual(["b"]);
  });
});

describe("the export of legacy audit entries", () => {
  it("repeats a batch until it is acknowledged, and misses no late entry", async () => {
    await appendCurrent(9);
    const current = await exportAfter();
    await exportAfter(current);
    for (const subject of ["a", "b", "c"]) await appendLegacy(1, subject);
    await appendCurrent(10);

    await exportAfter();
    const first = await exportAfter();
    const second = await exportAfter(first);
    const third = await exportAfter(second);

    expect([first, second, third].map(subjectsOf)).toEqual([["a", "b"], ["c"], ["now"]]);
    expect(await exportAfter(third)).toBeUndefined();
    expect(await exportAfter(first)).toBeUndefined();
  });

  it.each([0, 2, 3])("reports the rest as missed if %i of 3 were exported in time", async (n) => {
    await exportAfter();
    for (const subject of ["a", "b", "c"]) await appendLegacy(1, subject);
    if (n > 0) await exportAfter(await exportAfter(undefined, n));

    for (const atMs of [1, 1 + AUDIT_RETENTION_MS]) await world.reapAt(atMs);

    expect((await exportAfter())?.missed ?? 0).toBe(3 - n);
  });
});

describe("the reaper", () => {
  it("keeps entries of any age for the retention period after the upgrade", async () => {
    await appendLegacy(-2 * AUDIT_RETENTION_MS, "old");

    for (const atMs of [0, AUDIT_RETENTION_MS - 1]) await world.reapAt(atMs);
    expect(await list()).toEqual(["old"]);
    expect(await harness.redis.pttl(stream)).toBe(-1);

    await world.reapAt(AUDIT_RETENTION_MS);
    expect(await harness.redis.exists(stream)).toBe(0);
  });

  it("keeps an entry that was appended after the upgrade for its own retention period", async () => {
    await appendLegacy(0, "a");
    await world.reapAt(0);
    await appendLegacy(5_000, "b");

    await world.reapAt(AUDIT_RETENTION_MS + 4_999);

    expect(await list()).toEqual(["b", "a"]);
  });

  it("postpones the expiry that the second release set", async () => {
    await appendLegacy(0, "a");
    await harness.redis.pexpire(stream, 3_600_000);

    await world.reapAt(0);

    expect(await harness.redis.pexpiretime(stream)).toBe(START_MS + AUDIT_RETENTION_MS);
  });
});

describe("52 audit entries written by the first release", () => {
  const subjects = Array.from({ length: 52 }, (_, index) => `zoë-${index}`);

  beforeEach(async () => {
    await Promise.all(subjects.map((subject, index) => appendLegacy(index, subject)));
  });

  async function verify(nowMs = START_MS): Promise<string> {
    const clock = { ...systemClock, wallMs: () => nowMs };
    const { level, detail } = await inspectAuditTrail(harness.redis, { keys: harness.keys, clock });
    return `${level}: ${detail}`;
  }

  it("are listed, written to the audit file, and verified by the doctor", async () => {
    const path = join(deployment.folder(), "audit.jsonl");

    await createAuditFile(harness.store.audit, { path, clock: systemClock, log: silentLog }).stop();

    expect(await list()).toEqual(subjects.toReversed());
    expect(readFileSync(path, "utf8").match(/(?<="subject":")[^"]+/g)).toEqual(subjects);
    expect(await verify()).toMatch(/^ok: .* is intact \(52 entries checked\)$/);
  });

  it.each([
    ["from the middle", 10, `${START_MS + 11}-0`],
    ["from the end", 51, "end"],
  ])("fail verification if an entry was removed %s", async (_where, index, brokenAt) => {
    await harness.redis.xdel(stream, `${START_MS + index}-0`);

    expect(await verify()).toBe(
      "refuse: audit entries were edited, inserted or deleted outside Coatcheck. Find out " +
        `who else can write to this Redis. The hash chain breaks in ${stream} at ${brokenAt}`,
    );
  });

  it("pass verification if the oldest were trimmed", async () => {
    await harness.redis.xtrim(stream, "MAXLEN", 40);

    expect(await verify()).toMatch(/^ok: .* is intact \(40 entries checked\)$/);
  });

  it("fail verification if all are gone before they can have expired", async () => {
    await harness.redis.del(stream);

    expect(await verify()).toMatch(/^refuse: .* at end$/);
    expect(await verify(START_MS + AUDIT_RETENTION_MS)).toMatch(
      /^ok: .* is intact \(0 entries checked\)$/,
    );
  });
});
