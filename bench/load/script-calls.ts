import { call } from "#server/cli/common/connection.js";

import type { SeededSession } from "../runner/seed.js";
import type { BenchRedis } from "../runner/servers.js";
import type { BenchInstance } from "./instance.js";
import { commandsDuring, type RedisCommand } from "./monitor.js";
import { validateRequestFor } from "./requests.js";

/*
 * Nothing here knows a script's name, arguments or reply: the calls are taken from a running
 * authority, so the benchmark follows the store when that changes.
 */

/** A call of a script, and the sessions that it validates. */
export interface ScriptCall extends RedisCommand {
  readonly sessions: readonly SeededSession[];
}

/** Validates one session alone, or several in a batch, and returns the first script call for it. */
export async function captureValidation(
  { connection, redis }: BenchInstance,
  requested: readonly SeededSession[],
): Promise<ScriptCall> {
  const items = requested.map(validateRequestFor);
  async function validate(): Promise<unknown> {
    return items.length === 1 && items[0]
      ? await call(connection, "validateSession", items[0])
      : await call(connection, "batchValidateSessions", { items });
  }
  // The first call on a connection may carry the source.
  await validate();
  for (const command of await commandsDuring(redis, validate)) {
    const sessions = requested.filter(({ sessionId }) => command.words.join().includes(sessionId));
    if (sessions.length > 0) return { ...command, sessions };
  }
  throw new Error("MONITOR captured no Redis command for the validated session");
}

/**
 * Loads the baseline of a single validation: its first read of the record and its first of the
 * head, unchanged, without any checks. It returns the field that has the session data.
 */
export async function bareReadsOf(
  { admin }: BenchRedis,
  { inner, sessions }: ScriptCall,
): Promise<ScriptCall> {
  const { sessionId = "", subject = "" } = sessions[0] ?? {};
  const record = inner.find(([, key]) => key?.includes(sessionId) === true);
  const head = inner.find(([, key]) => key?.includes(sessionId) === false);
  if (!record || !head)
    throw new Error(
      "The captured validation script did not read both a session record and a log head",
    );
  const values = [await admin.call(record[0] ?? "", ...record.slice(1))].flat();
  const dataIndex = values.findIndex((value) => String(value).includes(subject)) + 1;
  const source = `#!lua flags=allow-oom
    local record = ${toLuaCall(record, "KEYS[1]")}
    ${toLuaCall(head, "KEYS[2]")}
    return record[${dataIndex}]`;
  const sha = String(await admin.script("LOAD", source));
  return {
    words: ["evalsha", sha, "2", record[1] ?? "", head[1] ?? ""],
    inner: [record, head],
    sessions,
  };
}

function toLuaCall(words: readonly string[], key: string): string {
  return `redis.call(${words
    .map((word) => JSON.stringify(word))
    .with(1, key)
    .join(", ")})`;
}
