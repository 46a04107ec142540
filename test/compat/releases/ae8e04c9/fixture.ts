import { readFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "vitest";

import { eventually } from "../../../kit/time/eventually.ts";
import type { Instance } from "../../support/deployment.ts";
import type { Fixture, Steps } from "../../support/fixture.ts";
import { writeSessions } from "../12c9e9ef/data.ts";
import { writeAdditions } from "./data.ts";

export const fixture: Fixture = {
  environment: (folder, phase) => ({
    COATCHECK_DANGEROUS_REDIS: "1",
    COATCHECK_NO_AUDIT: "0",
    COATCHECK_AUDIT_FILE: join(folder, "audit.jsonl"),
    // The writer's folder is missing, so ended sessions stay queued in Redis for the readers.
    COATCHECK_ARCHIVE_FILE: join(folder, phase === "write" ? "missing" : "", `${phase}.jsonl`),
  }),
  redisCommands:
    "-@all +eval +evalsha +script|load +info +time +publish +subscribe +get +set +del +exists " +
    "+pexpireat +hget +hset +hsetnx +hmget +hdel +hincrby +hscan +xadd +xlen +xrange +zadd +zcard " +
    "+zcount +zrange +zrangebyscore +zrem +zscan +zremrangebyscore +lpop +rpush +lindex " +
    "+xrevrange +wait +pfadd +pfcount",
  keyTypes: [
    ...[/^head$/, /^log$/, /^s:/, /^u:/, /^x$/, /^r:/, /^t:/, /^c$/, /^d$/],
    ...[/^a:audit$/, /^a:denied$/, /^a:expired$/, /^a:\w+:c$/, /^a:\w+:c:/, /^a:\w+:o:/],
    ...[/^p:\d+:$/, /^p:\d+:[\w-]+$/, /^p:\d+:[\w-]*:u$/, /^e$/, /^e:q$/, /^e:r$/],
  ],
  write,
};

/** `writeMore` adds the data of a later release. Its steps follow those that only read. */
export async function write(instance: Instance, writeMore?: Fixture["write"]): Promise<Steps> {
  const steps = await writeSessions(instance, writeAdditions);
  return {
    archive: readArchive,
    ...steps,
    ...(await writeMore?.(instance)),
  };
}

async function readArchive({ folder, phase, redis, run }: Instance): Promise<unknown[]> {
  await eventually(async () => (await redis.keys("shop:*:e:q")).length === 0);
  const archived = readFileSync(join(folder, `${phase}.jsonl`), "utf8");
  const decrypted = await run(["archive", "decrypt", join(folder, "coatcheck.yaml")], archived);
  expect(archived).not.toContain("Zoë");
  expect(decrypted).toContain("Zoë");
  const lines = [...new Set(decrypted.trim().split("\n"))];
  const sessions = lines.map((line) => JSON.parse(line) as { session_id: string });
  return sessions.sort((left, right) => left.session_id.localeCompare(right.session_id));
}
