import { randomUUID } from "node:crypto";

import { loadScript, spliceLibraries } from "#server/store/redis/scripts/script-loader.ts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { repetitions } from "../../kit/random/scale.ts";

/*
 * Compares the fast path of validate_session with the general path. Options, even empty ones,
 * disable the fast path, so the production script runs twice on equal data: without and with them.
 */

/** The partition's time. It is ahead of every clock, so both runs have the same. */
const NOW = 4_000_000_000_000;
const CREATED = NOW - 5_000;
const GEN = 1_700_000_000_000_005;
const TOKEN = "a".repeat(64);
const TENANT = "t".repeat(22);
const ANOTHER = "u".repeat(22);

/** Draws mostly the usual value, because a record with several faults shows only the first. */
function mostly<Value>(usual: Value, ...others: Value[]): fc.Arbitrary<Value> {
  return fc.oneof(
    { weight: 9, arbitrary: fc.constant(usual) },
    { weight: 1, arbitrary: fc.constantFrom(...others) },
  );
}

const REVISIONS = [`${GEN - 1}-9`, `${GEN}-4`, `${GEN}-5`, `${GEN}-6`];

const sessions = fc.record({
  state: mostly("A", "R", "E", undefined),
  owner: mostly([TENANT, "web"], [TENANT, "app"], [ANOTHER, "theirs"]),
  subject: fc.constantFrom("alice", "bob", ""),
  issued: fc.constantFrom(...REVISIONS),
  issued_first: mostly<string | undefined>(undefined, ...REVISIONS),
  familyAt: fc.option(fc.constantFrom(...REVISIONS), { freq: 2 }),
  familyOf: mostly(TOKEN.slice(0, 16), "b".repeat(16), undefined),
  absolute: mostly(NOW + 90_000, NOW - 1, NOW, NOW + 1),
  idle: fc.constantFrom(0, 400, 403, 60_000),
  last: fc.constantFrom(...[-1, 0, 1, 99, 100, 199, 200, 399, 400].map((ago) => NOW - ago)),
  touch: fc.constantFrom(0, 200),
  version: fc.constantFrom("1", "3", "e4"),
  updated: fc.constantFrom(CREATED, NOW - 9),
  auth: fc.constantFrom(undefined, NOW - 7_000),
  uses: fc.constantFrom(undefined, 7),
  facts: fc.uint8Array().map((bytes) => Buffer.from(bytes)),
});

function cutoffs(...instants: (number | "-")[]): fc.Arbitrary<string | undefined> {
  const values = REVISIONS.flatMap((at) => instants.map((to) => `${at} ${to} 1 admin admin - why`));
  return mostly<string | undefined>(undefined, ...values);
}

const cases = fc.record({
  head: fc.record({
    gen: mostly<number | undefined>(GEN, GEN + 1, GEN - 1, undefined),
    seq: mostly(10, 9, 11),
    "cut:a": cutoffs("-"),
    [`cut:t:${TENANT}`]: cutoffs("-"),
    "cut:c:web": cutoffs("-"),
    "cut:c:app": fc.constantFrom(undefined, `${GEN}-7 - 1 admin admin - why`),
    "cut:s:alice": cutoffs("-"),
    [`before:t:${TENANT}`]: cutoffs(CREATED, CREATED + 1),
    "before:c:web": cutoffs(CREATED, CREATED + 1),
  }),
  // The time in the head, and the lower bound that the instance knows.
  times: fc.constantFrom<[number, number]>([NOW, NOW - 50], [NOW - 50, NOW]),
  sessions: fc.tuple(sessions, sessions),
  requests: fc.array(
    fc.record({
      session: fc.nat(1),
      token: mostly(TOKEN, `${TOKEN.slice(1)}b`),
      tenant: mostly(TENANT, ANOTHER),
      touch: fc.nat(1),
    }),
    { minLength: 1, maxLength: 4 },
  ),
});
type Case = typeof cases extends fc.Arbitrary<infer Drawn> ? Drawn : never;

const FAST_PATH_ALONE = "local replies, options = {}, false\n-- @include lib/fast_path.lua\n";

// A private Redis, because other tests flush the scripts of the shared one.
const { admin: redis } = await suiteDeployment().startRedis();
const fullScript = String(await redis.script("LOAD", loadScript("validate_session")));
const fastPathScript = String(await redis.script("LOAD", spliceLibraries(FAST_PATH_ALONE)));

function recordOf({ owner, familyAt, familyOf, ...fields }: Case["sessions"][0]): object {
  const [tenant, client] = owner;
  const family = familyOf === undefined ? undefined : `${familyAt ?? fields.issued} ${familyOf}`;
  const end = {
    end_outcome: "expired-idle",
    end_at: 1,
    end_reason: "admin",
    end_entity: "admin",
    end_user: "",
  };
  return { ...fields, ...end, tenant, client, family, token: TOKEN, created: CREATED };
}

/** Writes a case, runs a script on it, and returns its reply and the hashes as it left them. */
async function run(
  script: string,
  drawn: Case,
  options = "",
): Promise<{ reply: unknown; hashes: unknown[] }> {
  const prefix = `${randomUUID()}:`;
  const [now, floor] = drawn.times;
  const hashes = new Map<string, object>([[`${prefix}head`, { ...drawn.head, now }]]);
  drawn.sessions.forEach((session, index) => hashes.set(`${prefix}s:${index}`, recordOf(session)));
  const keys = [`${prefix}head`, ...drawn.requests.map(({ session }) => `${prefix}s:${session}`)];
  const packed = drawn.requests.map(({ token, tenant, touch }) => `${token}${tenant}${touch}`);

  const pipeline = redis.pipeline();
  for (const [key, fields] of hashes) {
    pipeline.hset(key, new Map(Object.entries(fields).filter(([, value]) => value !== undefined)));
  }
  pipeline.callBuffer(
    "EVALSHA",
    script,
    keys.length,
    ...keys,
    packed.join(""),
    options,
    floor,
    GEN,
    10,
  );
  for (const key of hashes.keys()) pipeline.hgetall(key);
  const results = (await pipeline.del(...hashes.keys()).exec()) ?? [];
  const [reply, ...left] = results
    .slice(hashes.size, -1)
    .map(([error, value]) => error?.message ?? value);
  return { reply, hashes: left };
}

describe("the fast path of a validation", () => {
  it("returns and writes the same as the general path, on random records", async () => {
    const numRuns = repetitions(12_000, 600);
    let taken = 0;
    for (const drawn of await fc.sample(cases, { numRuns, plugins: [fc.unbiased()] })) {
      const [fast, slow, { reply }] = await Promise.all([
        run(fullScript, drawn),
        run(fullScript, drawn, '{"1":{}}'),
        run(fastPathScript, drawn),
      ]);

      expect(JSON.stringify({ drawn, ...fast })).toBe(JSON.stringify({ drawn, ...slow }));
      if (Array.isArray(reply)) taken += 1;
    }

    expect(taken).toBeGreaterThan(numRuns / 6);
  }, 300_000);

  it("stops at the cutoff of a later request's subject, even with the same client, I1", async () => {
    const head = { gen: GEN, seq: 10, "cut:s:bob": `${GEN}-7 - 1 admin admin - why` };
    const requests = [0, 1].map((session) => ({
      session,
      token: TOKEN,
      tenant: TENANT,
      touch: 0,
    }));
    const taken = new Set<string>();

    for (const drawn of await fc.sample(cases, { numRuns: 50 })) {
      const first = { ...drawn.sessions[0], subject: "alice" } as const;
      for (const subject of ["alice", "bob"] as const) {
        const both: Case["sessions"] = [first, { ...first, subject }];
        const { reply } = await run(fastPathScript, {
          ...drawn,
          head: { ...drawn.head, ...head },
          sessions: both,
          requests,
        });
        if (Array.isArray(reply)) taken.add(subject);
      }
    }

    expect([...taken]).toEqual(["alice"]);
  });

  it("uses Redis's clock if no later time is known", async () => {
    const before = Number((await redis.time())[0]) * 1_000;
    const drawn = await fc.sample(cases, { numRuns: 50 });

    const runs = await Promise.all(
      drawn.map((each) => run(fastPathScript, { ...each, times: [0, 0] })),
    );

    const after = (Number((await redis.time())[0]) + 1) * 1_000;
    const times = runs.flatMap(({ reply }) => (Array.isArray(reply) ? [Number(reply[0])] : []));
    expect(new Set(times.map((now) => before <= now && now <= after))).toEqual(new Set([true]));
  });
});
