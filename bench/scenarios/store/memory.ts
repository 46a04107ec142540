import { attributesOf, DEVICE, startWithKey } from "../../load/store.js";
import type { Bench, Figure, Scenario } from "../../runner/scenario.js";
import { startRedis } from "../../runner/servers.js";
import { count, text } from "../../runner/statistics.js";

interface Case {
  readonly label: string;
  readonly bytes: number;
  /** The value of `hash-max-listpack-value`. */
  readonly listpack: number;
  readonly keyId?: string;
  /** For each update, the letter that fills the attributes. */
  readonly updates?: readonly string[];
}

const CASES: readonly Case[] = [
  { label: "None", bytes: 0, listpack: 1024 },
  { label: "200 B", bytes: 200, listpack: 1024 },
  { label: "200 B, encrypted", bytes: 200, listpack: 1024, keyId: "2026-12" },
  { label: "200 B, with two earlier versions", bytes: 200, listpack: 2048, updates: ["y", "z"] },
  { label: "1 KB, over the listpack limit", bytes: 1024, listpack: 1024 },
  { label: "1 KB", bytes: 1024, listpack: 2048 },
  { label: "1 KB, encrypted", bytes: 1024, listpack: 2048, keyId: "2026-12" },
];

export const scenario: Scenario = {
  title: "Size of a session",
  question: "How does a session's size in Redis depend on its attributes and on encryption?",
  tables: [
    {
      heading: "Attributes",
      rows: Object.fromEntries(CASES.map(({ label }) => [label, label])),
      columns: {
        "`hash-max-listpack-value`": "*: listpack limit",
        Encoding: "*: encoding",
        "Record (B)": "*: record bytes",
        "With index and expiry queue (B)": "*: total bytes",
      },
    },
  ],
  async run(bench) {
    const figures = [];
    for (const each of CASES) figures.push(...(await measure(bench, each)));
    return {
      figures,
      notes: [
        "The authority instance runs in the scenario's process. Each session has its own subject, a device and a recovery token. The sizes are means from `MEMORY USAGE`. They leave out the revocation log and the audit trail, which have their own size limits.",
      ],
    };
  },
};

async function measure(
  bench: Bench,
  { label, bytes, listpack, keyId, updates = [] }: Case,
): Promise<Figure[]> {
  bench.progress(label);
  const sessions = bench.quick ? 5 : 320;
  const redis = await startRedis(bench);
  const { admin } = redis;
  // The second setting gives the expiry queue the encoding that it has with many sessions.
  await admin.config("SET", "hash-max-listpack-value", listpack, "zset-max-listpack-entries", 4);
  const api = await startWithKey(bench, redis, keyId);
  const login = { clientId: "web", device: DEVICE, attributes: attributesOf(bytes) };
  for (let index = 0; index < sessions; index += 1) {
    const { session } = await api.create({ ...login, subject: `user-${index}` });
    for (const letter of updates) {
      await api.update({ sessionId: session?.sessionId ?? "", set: attributesOf(bytes, letter) });
    }
  }
  async function bytesPerSession(pattern: string): Promise<number> {
    const keys = await admin.keys(pattern);
    const sizes = await Promise.all(keys.map((key) => admin.memory("USAGE", key, "SAMPLES", 0)));
    return Math.round(sizes.reduce((sum: number, size) => sum + (size ?? 0), 0) / sessions);
  }
  const [recordKey = ""] = await admin.keys("*}:s:*");
  return [
    text(`${label}: listpack limit`, String(listpack)),
    text(`${label}: encoding`, String(await admin.object("ENCODING", recordKey))),
    count(`${label}: record bytes`, await bytesPerSession("*}:s:*")),
    count(`${label}: total bytes`, await bytesPerSession("*}:[sux]*")),
  ];
}
