import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";

import type { Redis } from "ioredis";

import { attributesOf, DEVICE, startWithKey } from "../../load/store.ts";
import { runConcurrently } from "../../runner/concurrency.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { startRedis } from "../../runner/servers.ts";
import { cost, text } from "../../runner/statistics.ts";

interface Case {
  readonly label: string;
  readonly bytes: number;
  /** The value of `hash-max-listpack-value`. @default 2048, as in the sample configuration */
  readonly listpack?: number;
  readonly keyId?: string;
  /** For each update, the letter that fills the attributes. */
  readonly updates?: readonly string[];
}

const SESSIONS = 10_000;

const CASES: readonly Case[] = [
  { label: "None", bytes: 0 },
  { label: "200 B", bytes: 200 },
  { label: "200 B, encrypted", bytes: 200, keyId: "2026-12" },
  { label: "200 B, with two earlier versions", bytes: 200, updates: ["y", "z"] },
  { label: "200 B, with Redis's default `hash-max-listpack-value`", bytes: 200, listpack: 64 },
  { label: "1 KB", bytes: 1024 },
  { label: "1 KB, encrypted", bytes: 1024, keyId: "2026-12" },
];

export const scenario: Scenario = {
  title: "Size of a session",
  question: "How does a session's size in Redis depend on its attributes and on encryption?",
  tables: [
    {
      heading: "Attributes",
      rows: Object.fromEntries(CASES.map(({ label }) => [label, label])),
      columns: { Encoding: "*: encoding", "Redis memory per session": "*: session" },
    },
  ],
  async run(bench) {
    const figures = [];
    for (const each of CASES) figures.push(...(await measure(bench, each)));
    return {
      figures,
      notes: [
        `The authority instance runs in the scenario's process, and creates ${SESSIONS.toLocaleString("en-US")} sessions for each row. Each has its own subject, a device and a recovery token. A size is the growth of \`used_memory\`, so it includes the indexes and Redis's key tables. The benchmark deletes the idempotency records and the audit trail in turn, which gives their sizes and leaves them out of the session's. \`hash-max-listpack-value\` is 2048, as in the sample configuration, except in one row.`,
      ],
    };
  },
};

async function measure(
  bench: Bench,
  { label, bytes, listpack = 2048, keyId, updates = [] }: Case,
): Promise<Figure[]> {
  bench.progress(label);
  const count = bench.quick ? 5 : SESSIONS;
  // The slow log would retain the arguments of scripts on a busy machine.
  const redis = await startRedis(bench, { "slowlog-max-len": "0", "latency-tracking": "no" });
  const { admin } = redis;
  await admin.config("SET", "hash-max-listpack-value", listpack);
  const api = await startWithKey(bench, redis, keyId);
  const login = { clientId: "web", device: DEVICE, attributes: attributesOf(bytes) };
  const empty = await usedBytes(admin);
  await runConcurrently({ count, width: 32 }, async (index) => {
    const { session } = await api.create({
      ...login,
      subject: `user-${index}`,
      requestId: randomUUID(),
    });
    for (const letter of updates) {
      await api.update({ sessionId: session?.sessionId ?? "", set: attributesOf(bytes, letter) });
    }
  });
  async function freedBy(pattern: string): Promise<number> {
    const before = await usedBytes(admin);
    for (const key of await admin.keys(pattern)) await admin.del(key);
    return (before - (await usedBytes(admin))) / count;
  }
  const records = await admin.keys("*}:s:*");
  assert.equal(records.length, count, "Redis does not hold exactly the created sessions");
  return [
    text(`${label}: encoding`, String(await admin.object("ENCODING", records[0] ?? ""))),
    cost(`${label}: idempotency records`, "B", [await freedBy("*}:r:*")]),
    cost(`${label}: audit entries`, "B", [await freedBy("*}:a:*")]),
    cost(`${label}: session`, "B", [((await usedBytes(admin)) - empty) / count]),
  ];
}

async function usedBytes(admin: Redis): Promise<number> {
  const info = await admin.info("memory");
  const buffers = Number(/^mem_clients_normal:(\d+)/m.exec(info)?.[1]);
  return Number(/^used_memory:(\d+)/m.exec(info)?.[1]) - buffers;
}
