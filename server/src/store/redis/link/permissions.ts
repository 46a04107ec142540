import type { Redis } from "ioredis";

import type { KeySpace } from "./keys.js";
import { replyCode } from "./redis-error.js";
import { loadScript, primariesOf, SCRIPT_NAMES, type ScriptClient } from "./scripts.js";

/*
 * Finds the permissions that the Redis user lacks. Redis does not say which command it denied
 * inside a script, so `lua/check_rights.lua` asks about each one.
 *
 * The suggested ACL rules name only what is known to be missing: Redis rejects a key or channel
 * pattern for a user who has all keys or channels.
 */

/** The deployment whose permissions are checked. */
export interface PermissionQuery {
  readonly client: ScriptClient;
  readonly keys: KeySpace;
  /** The Redis user name, or undefined for the default user. */
  readonly user: string | undefined;
  /** True if no audit trail is written. */
  readonly noAudit: boolean | undefined;
}

/** The permissions that are missing. */
export interface Denial {
  /** The names of the missing permissions, separated by commas. */
  readonly names: string;
  /** True if sessions cannot be served without them. */
  readonly isBlocking: boolean;
  /** The consequence, and the command that grants them. */
  readonly message: string;
}

/** A permission that the store uses. */
interface Need {
  readonly name: string;
  /** The ACL rule that grants it. */
  readonly rule: string;
  /**
   * The command with placeholder arguments for the ACL check. Redis may crash if there are too few.
   */
  readonly words: readonly string[];
}

/** Commands that serve only statistics, waiting for Redis replicas, and faster notifications. */
const OPTIONAL: ReadonlySet<string> = new Set(["PFADD", "PFCOUNT", "WAIT", "SUBSCRIBE"]);

/** Commands that serve only the audit trail. */
const AUDIT_ONLY: ReadonlySet<string> = new Set(["LINDEX", "LPOP", "RPUSH", "ZREMRANGEBYSCORE"]);

/** Commands in scripts that take no key. */
const KEYLESS: ReadonlySet<string> = new Set(["INFO", "TIME", "PUBLISH"]);

const KEYS = "the keys of the Coatcheck namespace";

/** Checks every primary. Returns undefined if nothing is missing, and rejects if it cannot tell. */
export async function findDenial(query: PermissionQuery): Promise<Denial | undefined> {
  const { client, keys, user = "default", noAudit = false } = query;
  const needs = needsOf(keys);
  let missing: readonly Need[];
  try {
    const nodes = primariesOf(client);
    if (nodes.length === 0)
      throw new Error("Cannot check permissions: no primary of the Redis cluster is known yet");
    missing = (await Promise.all(nodes.map((node) => missingOn(node, keys, needs)))).flat();
  } catch (error) {
    if (replyCode(error) !== "NOPERM") throw error;
    // The doctor may be using a read-only user. An authority without EVAL cannot read the log, so
    // it becomes unready anyway.
    const message =
      "the Redis user's permissions cannot be checked without EVAL, which the authority " +
      `also needs. Run: ACL SETUSER ${user} +eval`;
    return { names: "EVAL", isBlocking: false, message };
  }
  if (missing.length === 0) return undefined;

  const isBlocking = missing.some(
    ({ words: [name = ""] }) => !OPTIONAL.has(name) && !(noAudit && AUDIT_ONLY.has(name)),
  );
  const names = [...new Set(missing.map(({ name }) => name))].join(", ");
  const rules = [...new Set(missing.map(({ rule }) => rule))].join(" ");
  const effect = isBlocking ? "the authority is not ready" : "only optional features are affected";
  const message =
    `the Redis user may not use ${names}, so ${effect}. Run on every Redis node: ACL ` +
    `SETUSER ${user} ${rules}`;
  return { names, isBlocking, message };
}

async function missingOn(node: Redis, keys: KeySpace, needs: readonly Need[]): Promise<Need[]> {
  const asked = JSON.stringify(needs.map(({ words }) => words));
  const reply = await node.eval(loadScript("check_rights"), 0, asked);
  const positions = new Set(Array.isArray(reply) ? reply.map(Number) : []);
  const denied = needs.filter((_need, index) => positions.has(index + 1));

  // Without the keys or the channel, every command on them is denied too.
  const missing = denied.some(({ name }) => name === KEYS)
    ? denied.filter(({ name, words }) => name === KEYS || !words.includes(keys.head(0)))
    : denied;
  const channel = keys.notificationChannel;
  const onChannel = missing.filter(({ words }) => words.includes(channel));
  if (onChannel.length < 2 || !(await isChannelDenied(node, channel))) return missing;
  return missing.map((need) =>
    onChannel.includes(need) ? { ...need, rule: `&${channel}` } : need,
  );
}

/**
 * Runs a PUBLISH that is known to be denied, because only its error shows whether the channel or
 * the command is forbidden.
 */
async function isChannelDenied(node: Redis, channel: string): Promise<boolean> {
  return await node.publish(channel, "-").then(
    () => false,
    (error: unknown) => {
      if (replyCode(error) !== "NOPERM") throw error;
      return !String(error).includes("'publish' command");
    },
  );
}

/**
 * Lists the permissions that the store uses: the commands in its scripts, and those for loading
 * scripts, WAIT and Pub/Sub.
 */
function needsOf(keys: KeySpace): readonly Need[] {
  const sources = SCRIPT_NAMES.map(loadScript).join("\n");
  const called = [...sources.matchAll(/redis\.p?call\(\s*'([A-Z]+)'/g)].flatMap(
    ([, name]) => name ?? [],
  );
  const onKeys = [...new Set(called)].filter((name) => !KEYLESS.has(name)).sort();
  const head = keys.head(0);
  const channel = keys.notificationChannel;
  return [
    { name: KEYS, rule: `~${keys.namespace}*`, words: ["EVAL", "return 1", "1", head] },
    ...onKeys.map((name) => command(name, head, head, head, head)),
    command("INFO", "replication"),
    command("TIME"),
    command("EVALSHA", "0", "0"),
    command("WAIT", "1", "1"),
    { name: "SCRIPT LOAD", rule: "+script|load", words: ["SCRIPT", "LOAD", "return 1"] },
    { ...command("PUBLISH", channel, "1"), name: `PUBLISH ${channel}` },
    { ...command("SUBSCRIBE", channel), name: `SUBSCRIBE ${channel}` },
  ];
}

function command(name: string, ...args: readonly string[]): Need {
  return { name, rule: `+${name.toLowerCase()}`, words: [name, ...args] };
}
