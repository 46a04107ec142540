import { createHash } from "node:crypto";

import type { Redis } from "ioredis";

import { replyCode, USE_ENTERPRISE } from "../connection/redis-error.ts";
import type { TrustMode } from "../connection/trust-mode.ts";
import type { KeySpace } from "../scripts/keys.ts";
import {
  loadScript,
  primariesOf,
  SCRIPT_NAMES,
  type ScriptClient,
} from "../scripts/script-loader.ts";
import {
  explainRejection,
  featureProbes,
  inScripts,
  requireScriptError,
  SCRIPT_FLAGS,
} from "./script-support.ts";

/*
 * Finds the permissions that the Redis user lacks. Redis does not say which command it denied
 * inside a script, so `lua/check_rights.lua` asks about each one. The same script finds the
 * features that the server lacks (script-support.ts).
 *
 * The suggested ACL rules name only what is known to be missing: Redis rejects a key or channel
 * pattern for a user who has all keys or channels.
 */

/** The deployment whose permissions are checked. */
export interface PermissionQuery {
  readonly client: ScriptClient;
  readonly keys: KeySpace;
  readonly mode: TrustMode;
  /** The Redis user name, or undefined for the default user. */
  readonly user: string | undefined;
  /** True if no audit trail is written. */
  readonly noAudit: boolean | undefined;
}

/** The permissions or features that are missing. */
export interface Denial {
  /** Their names, separated by commas. */
  readonly names: string;
  /** True if sessions cannot be served without them. */
  readonly isBlocking: boolean;
  /** The consequence and the fix. */
  readonly message: string;
}

/** The result of checking every primary. A field is undefined if nothing of its kind is missing. */
export interface Denials {
  readonly permissions: Denial | undefined;
  /** The features that the server lacks, or "unknown" if the user may not run the check. */
  readonly features: Denial | "unknown" | undefined;
}

interface MissingOnNode {
  readonly needs: readonly RequiredPermission[];
  readonly features: readonly string[];
}

interface RequiredPermission {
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

/** Commands that the store sends directly, and never from a script. */
const DIRECT: ReadonlySet<string> = new Set(["EVAL", "EVALSHA", "WAIT", "SCRIPT", "SUBSCRIBE"]);

const KEYS = "the keys of the Coatcheck namespace";

/** Checks every primary. Rejects if it cannot tell. */
export async function findDenials(query: PermissionQuery): Promise<Denials> {
  const { client, user = "default" } = query;
  let missing: readonly MissingOnNode[];
  try {
    const nodes = primariesOf(client);
    if (nodes.length === 0)
      throw new Error("Cannot check permissions: no primary of the Redis cluster is known yet");
    missing = await Promise.all(nodes.map((node) => missingOn(node, query)));
  } catch (error) {
    if (replyCode(error) !== "NOPERM") throw error;
    // The doctor may be using a read-only user. An authority without EVAL cannot read the log, so
    // it becomes unready anyway.
    const message =
      "the Redis user's permissions cannot be checked without EVAL, which the authority " +
      `also needs. Run: ACL SETUSER ${user} +eval`;
    return { permissions: { names: "EVAL", isBlocking: false, message }, features: "unknown" };
  }
  const features = missing.flatMap((node) => node.features);
  if (features.includes(SCRIPT_FLAGS) && (await isSentinel(client))) {
    const message =
      "the address in the Redis URL is a Sentinel, not a Redis node, so the authority is not " +
      "ready. Use redis+sentinel://host:port/name (rediss+sentinel:// for TLS), with the name " +
      "under which the Sentinels monitor the primary";
    return { permissions: undefined, features: { names: SCRIPT_FLAGS, isBlocking: true, message } };
  }
  return {
    permissions: describePermissions(
      missing.flatMap(({ needs }) => needs),
      query,
    ),
    features: describeFeatures(features),
  };
}

/** Asks with HELLO, which needs no permission, because a Sentinel may deny INFO and ROLE. */
async function isSentinel(client: ScriptClient): Promise<boolean> {
  const reply = await client.call("hello").catch(() => undefined);
  return Array.isArray(reply) && reply[reply.indexOf("mode") + 1] === "sentinel";
}

function describePermissions(
  missing: readonly RequiredPermission[],
  query: PermissionQuery,
): Denial | undefined {
  if (missing.length === 0) return undefined;
  const isBlocking = missing.some(({ words: [name = ""] }) => isRequired(name, query));
  const names = [...new Set(missing.map(({ name }) => name))].join(", ");
  const rules = [...new Set(missing.map(({ rule }) => rule))].join(" ");
  const effect = isBlocking ? "the authority is not ready" : "only optional features are affected";
  const message =
    `the Redis user may not use ${names}, so ${effect}. Run on every Redis node: ACL ` +
    `SETUSER ${query.user ?? "default"} ${rules}`;
  return { names, isBlocking, message };
}

function describeFeatures(missing: readonly string[]): Denial | undefined {
  if (missing.length === 0) return undefined;
  const names = [...new Set(missing)].join(", ");
  const hint = missing.includes(inScripts("INFO")) ? `. ${USE_ENTERPRISE}` : "";
  const message =
    `this Redis does not support ${names}, so the authority is not ready. No ACL rule changes ` +
    `that. Use a Redis that docs/operations/redis-providers.md lists as tested or emulated${hint}`;
  return { names, isBlocking: true, message };
}

function isRequired(name: string, { noAudit = false }: PermissionQuery): boolean {
  return !OPTIONAL.has(name) && !(noAudit && AUDIT_ONLY.has(name));
}

async function missingOn(node: Redis, query: PermissionQuery): Promise<MissingOnNode> {
  const needs = requiredPermissions(query.keys);
  const probes = featureProbes(query.keys, query.mode.optionalInScripts);
  const args = [needs, probes].map((list) => JSON.stringify(list.map(({ words }) => words)));
  let reply: unknown;
  try {
    reply = await node.eval(loadScript("check_rights"), 0, ...args);
  } catch (error) {
    requireScriptError(error);
    return { needs: [], features: await explainRejection(query.client, query.keys, probes) };
  }
  const [denied = [], unknown = [], results = []] = reply as readonly (readonly string[])[];
  function permissionsAt(positions: readonly string[]): readonly RequiredPermission[] {
    return needs.filter((_permission, index) => positions.includes(String(index + 1)));
  }
  const absent = permissionsAt(unknown)
    .map(({ words: [name = ""] }) => name)
    .filter((name) => !DIRECT.has(name) && isRequired(name, query));
  const failed = probes.flatMap(({ missing }, index) => {
    const result = results[index] ?? "";
    return result === "" ? [] : missing(result.slice(1), result.startsWith("-"));
  });
  const digest = createHash("sha1").update(loadScript("check_rights")).digest("hex");
  await node.evalsha(digest, 0, "[]", "[]").catch((error: unknown) => {
    if (replyCode(error) === "ERR") failed.push("the command EVALSHA");
  });
  return {
    needs: await narrowDown(node, query.keys, permissionsAt(denied)),
    features: [...absent.map(inScripts), ...failed],
  };
}

/** Reduces the denied commands to the permissions that are really missing. */
async function narrowDown(
  node: Redis,
  keys: KeySpace,
  denied: readonly RequiredPermission[],
): Promise<readonly RequiredPermission[]> {
  // Without the keys or the channel, every command on them is denied too.
  const missing = denied.some(({ name }) => name === KEYS)
    ? denied.filter(({ name, words }) => name === KEYS || !words.includes(keys.head(0)))
    : denied;
  const channel = keys.notificationChannel;
  const onChannel = missing.filter(({ words }) => words.includes(channel));
  if (onChannel.length < 2 || !(await isChannelDenied(node, channel))) return missing;
  return missing.map((permission) =>
    onChannel.includes(permission) ? { ...permission, rule: `&${channel}` } : permission,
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

/** The commands in the scripts. Searching them takes milliseconds, so it happens once. */
let calledCommands: readonly string[] | undefined;

/**
 * Lists the permissions that the store uses: the commands in its scripts, and those for loading
 * scripts, WAIT and Pub/Sub.
 */
function requiredPermissions(keys: KeySpace): readonly RequiredPermission[] {
  calledCommands ??= SCRIPT_NAMES.flatMap((script) =>
    [...loadScript(script).matchAll(/redis\.p?call\(\s*'([A-Z]+)'/g)].flatMap(
      ([, name]) => name ?? [],
    ),
  );
  const onKeys = [...new Set(calledCommands)].filter((name) => !KEYLESS.has(name)).sort();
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

function command(name: string, ...args: readonly string[]): RequiredPermission {
  return { name, rule: `+${name.toLowerCase()}`, words: [name, ...args] };
}
