import assert from "node:assert/strict";

import { Redis } from "ioredis";

import { startRedisServer } from "../support/redis-server.js";
import type { Cell } from "./cell.js";
import { documentedLines, documentedProgram } from "./documents.js";
import { type Sandbox, shell } from "./sandbox.js";

/** The README's programs, against the installed `coatcheck` command. */
export const README_CELLS: readonly Cell[] = [
  { name: "README: the snippet", isCore: true, run: snippet },
  { name: "README: the snippet, on Redis", isCore: true, run: snippetOnRedis },
];

async function snippet(sandbox: Sandbox, redisUrl?: string): Promise<void> {
  const code = documentedProgram("@coatcheck/client", await sandbox.authority(redisUrl));
  const project = await sandbox.project(documentedLines("install the SDK"));
  const folder = await sandbox.folderWith(
    { "try.mjs": `${code}console.log(answer.kind);` },
    project,
  );
  assert.equal(await shell("node try.mjs", folder), "valid\n");
}

async function snippetOnRedis(sandbox: Sandbox): Promise<void> {
  const server = await startRedisServer({ config: { appendonly: "yes" } });
  const redis = new Redis(server.url);
  try {
    await snippet(sandbox, server.url);
    assert((await redis.dbsize()) > 0, "The authority wrote nothing to Redis");
  } finally {
    redis.disconnect();
    await server.stop();
  }
}
