import { startKeyedAuthority } from "../../../test/kit/deployment/keyed-authority.js";
import { attributesOf, DEVICE, type OwnRedis, printRow, withOwnRedis } from "../../load/store.js";

/*
 * Measures the memory that a session takes in Redis, by MEMORY USAGE of its record, of its
 * subject's index and of the queue. Logs and trails have bounds of their own, and are left out.
 */

const SESSIONS = 320;

interface Case {
  readonly name: string;
  readonly bytes: number;
  readonly listpack: number;
  readonly isEncrypted?: boolean;
  readonly updates?: readonly string[];
}

const CASES: readonly Case[] = [
  { name: "0 B", bytes: 0, listpack: 1024 },
  { name: "200 B", bytes: 200, listpack: 1024 },
  { name: "200 B, encrypted", bytes: 200, listpack: 1024, isEncrypted: true },
  { name: "200 B, 2 earlier versions", bytes: 200, listpack: 2048, updates: ["y", "z"] },
  { name: "1 KB", bytes: 1024, listpack: 1024 },
  { name: "1 KB", bytes: 1024, listpack: 2048 },
  { name: "1 KB, encrypted", bytes: 1024, listpack: 2048, isEncrypted: true },
];

async function measure({ admin, createStore }: OwnRedis, given: Case): Promise<void> {
  const { name, bytes, listpack, isEncrypted = false, updates = [] } = given;
  // The queue is kept as one of many sessions is.
  await admin.config("SET", "hash-max-listpack-value", listpack, "zset-max-listpack-entries", 4);
  const keys = isEncrypted ? { ids: ["2026-12"], write: "2026-12" } : { ids: [] };
  const { api, close } = await startKeyedAuthority(keys, { createStore });
  try {
    for (let index = 0; index < SESSIONS; index += 1) {
      const { session } = await api.create({
        subject: `user-${index}`,
        clientId: "web",
        device: DEVICE,
        attributes: attributesOf(bytes),
      });
      for (const letter of updates) {
        await api.update({ sessionId: session?.sessionId ?? "", set: attributesOf(bytes, letter) });
      }
    }
  } finally {
    await close();
  }
  async function bytesOf(pattern: string): Promise<number> {
    const found = await admin.keys(pattern);
    const sizes = await Promise.all(found.map((key) => admin.memory("USAGE", key, "SAMPLES", 0)));
    return Math.round(sizes.reduce((sum: number, size) => sum + (size ?? 0), 0) / SESSIONS);
  }
  const [one = ""] = await admin.keys("*}:s:*");
  const encoding = String(await admin.object("ENCODING", one));
  printRow(name, listpack, encoding, await bytesOf("*}:s:*"), await bytesOf("*}:[sux]*"));
}

printRow("attributes", "setting", "encoding", "record (B)", "total (B)");
for (const each of CASES) await withOwnRedis((redis) => measure(redis, each));
