import { randomBytes } from "node:crypto";

import { systemClock } from "#server/base/clock.js";
import { subjectPartition } from "#server/session/partition.js";
import { DEFAULT_POLICY } from "#server/session/policy.js";
import { mintSessionId } from "#server/session/token.js";
import type { ListCursor } from "#server/store/commands/read-sessions.js";
import type { SessionStore } from "#server/store/session-store.js";
import type { Redis } from "ioredis";

import { median, printRow, withOwnRedis } from "../../load/store.js";

/*
 * Measures whether the calls about a subject grow with its sessions: the time of their scripts in
 * Redis, by INFO commandstats. Each round has new subjects, because a revocation uses one up. It
 * fails where a bound is missed.
 */

const SIZES = [3, 100, 10_000];
const ROUNDS = 7;
const CALLS_A_ROUND = 9;
const PAGE = 50;
const RATIO_MAX = 2;
const tenantId = "acme";
const audit = { method: "Bench", caller: "bench" };
const cause = {
  reason: "admin",
  initiatingEntity: "admin",
  reasonAdmin: "",
  reasonUser: "",
} as const;

/** The size that each call is compared with: 3 fill no page, and no step of a revocation. */
const BASELINES = {
  create: 3,
  "list, first page": 100,
  "list, last page": 100,
  "revoke-subject": 100,
};

const samples: { call: string; size: number; scripts: number; us: number }[] = [];

async function create(store: SessionStore, subject: string): Promise<ListCursor> {
  const sessionId = mintSessionId(subjectPartition(tenantId, subject));
  const result = await store.create({
    ...{ sessionId, tenantId, subject, audit },
    tokenDigest: randomBytes(32).toString("hex"),
    clientId: "web",
    device: { id: "laptop", ipAddress: "192.0.2.7", userAgent: "Firefox" },
    authentication: { aal: 0, amr: [], authenticationAgeMs: undefined },
    data: Buffer.alloc(200),
    nonce: "",
    recoveryDigest: undefined,
    request: undefined,
    eventId: sessionId,
    policy: { ...DEFAULT_POLICY, maxSessionsPerSubject: 0 },
  });
  if (result.kind !== "created") throw new Error(`Cannot create a session: ${result.kind}`);
  return result.record;
}

async function measure(admin: Redis, store: SessionStore, size: number): Promise<void> {
  async function timed<Answer>(call: keyof typeof BASELINES, run: () => Promise<Answer>) {
    await admin.config("RESETSTAT");
    const answer = await run();
    const stats = await admin.info("commandstats");
    const [, scripts, us] = /cmdstat_evalsha:calls=(\d+),usec=(\d+)/.exec(stats) ?? [];
    // The first call of a script sends its text, and is not counted.
    if (us !== undefined) samples.push({ call, size, scripts: Number(scripts), us: Number(us) });
    return answer;
  }
  const subject = randomBytes(8).toString("hex");
  const made: ListCursor[] = [];
  while (made.length < size) {
    const length = Math.min(PAGE, size - made.length);
    made.push(...(await Promise.all(Array.from({ length }, () => create(store, subject)))));
  }
  const query = { tenantId, subject, limit: PAGE };
  const ending = { cause, audit, request: undefined, eventId: subject };
  for (let call = 0; call < CALLS_A_ROUND; call += 1) {
    await timed("list, first page", () => store.list({ ...query, after: undefined }));
    await timed("list, last page", () => store.list({ ...query, after: made.at(-PAGE - 1) }));
    const { sessionId } = await timed("create", () => create(store, subject));
    await store.revoke({ ...ending, sessionId, presentedDigest: undefined });
  }
  const scope = { kind: "subject", tenantId, subject, exceptSessionId: undefined } as const;
  const partition = subjectPartition(tenantId, subject);
  await timed("revoke-subject", () => store.revokeScope({ ...ending, partition, scope }));
}

function medianOf(call: string, size: number, figure: "us" | "scripts"): number {
  return median(
    samples.filter((each) => each.call === call && each.size === size).map((each) => each[figure]),
  );
}

await withOwnRedis(async ({ admin, createStore }) => {
  const store = createStore({ clock: systemClock, maxStalenessMs: 3_000, logRetention: 10_000 });
  await store.start();
  try {
    for (let round = 0; round < ROUNDS; round += 1) {
      for (const size of SIZES) await measure(admin, store.sessions, size);
    }
  } finally {
    await store.close();
  }
});

printRow("median µs, by sessions", ...SIZES, "scripts", "ratio", "baseline");
for (const [call, baseline] of Object.entries(BASELINES)) {
  const largest = Math.max(...SIZES);
  const scripts = medianOf(call, largest, "scripts");
  const ratio = medianOf(call, largest, "us") / medianOf(call, baseline, "us");
  const isMet = ratio <= RATIO_MAX && scripts === medianOf(call, baseline, "scripts");
  const times = SIZES.map((size) => medianOf(call, size, "us"));
  printRow(call, ...times, scripts, ratio.toFixed(2), baseline, ...(isMet ? [] : ["MISSED"]));
  if (!isMet) process.exitCode = 1;
}
