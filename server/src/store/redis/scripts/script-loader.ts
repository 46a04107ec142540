import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";

import { Cluster, Command, type Redis } from "ioredis";

import type { Reply } from "./reply.ts";
import { upload, uploadCount } from "./script-uploads.ts";

// This directory has the same depth in `src` and `dist`, so one path finds
// `server/lua` from both and the build never copies a script.
const LUA_DIR = new URL("../../../../lua/", import.meta.url);

/** The include line of the Lua library that parses the common arguments and wraps every reply. */
const BASE = "-- @include lib/base.lua";

/** The line after a script's early return for its common case. */
const SLOW_PATH = "-- @slow-path\n";

const INCLUDE = /^-- @include (lib\/[a-z_]+\.lua)$/gm;

/** Matches a top-level Lua function, which is recognized by its fully indented body. */
const FUNCTION = /^(local function \w+\([\w, .]*\)\n(?: .*\n|\n)*end\n)/m;

const COMMENT_LINE = /^ *--.*$/gm;

/** The names of the scripts. Each is a file of `server/lua/`, whose header is its contract. */
export const SCRIPT_NAMES = [
  "announce_change",
  "append_denied",
  "check_rights",
  "create_session",
  "erase_session",
  "evict_sessions",
  "export_archive",
  "export_audit",
  "find_sessions",
  "has_request",
  "index_provider",
  "keep_ticket",
  "list_sessions",
  "measure_memory",
  "measure_partition",
  "pull_revocations",
  "read_audit",
  "read_expiries",
  "read_move_marks",
  "read_session",
  "read_statistics",
  "reap_sessions",
  "reassert_events",
  "reassert_imports",
  "reassert_update",
  "recall_events",
  "register_migration",
  "replace_session",
  "revoke_device",
  "revoke_scope",
  "revoke_session",
  "rotate_session",
  "scan_subject",
  "set_incident",
  "settle_sessions",
  "touch_sessions",
  "track_journal",
  "trim_history",
  "update_session",
  "rewrite_session",
  "validate_readonly",
  "validate_session",
  "vote_primary",
] as const;

export type ScriptName = (typeof SCRIPT_NAMES)[number];

/** A connection on which the scripts are defined. */
export type ScriptClient = Redis | Cluster;

/**
 * A script's keys, starting with the partition's head key, and its arguments in the order that its
 * header comment documents.
 */
export interface ScriptCall {
  readonly keys: readonly string[];
  readonly args: readonly (string | number | Buffer)[];
}

interface EncodedScript {
  readonly source: Buffer;
  readonly digest: string;
}

const SOURCES = new Map<ScriptName, string>();
const ENCODED = new Map<ScriptName, EncodedScript>();

/**
 * Returns the source of a script. It is read once: a reconnect does not wait for the disk, and does
 * not pick up the scripts of a version that was installed over this one.
 */
export function loadScript(name: ScriptName): string {
  const source = SOURCES.get(name) ?? readScript(name);
  SOURCES.set(name, source);
  return source;
}

/**
 * Reads a script and inlines its libraries. The code after the base library is wrapped in a
 * function, so that the time and revision can be added to its reply. A script without the base
 * library uses no partition and is returned unchanged.
 */
function readScript(name: ScriptName): string {
  const source = readFileSync(new URL(`${name}.lua`, LUA_DIR), "utf8");
  if (!source.includes(BASE)) return source;
  const included = new Set<string>();
  const [header, base, body = ""] = source
    .split(new RegExp(`(${BASE})`))
    .map((part) => spliceLibraries(part, included));
  const script = `local function script()${deferFunctions(body)}end`;
  return dropUnusedFunctions(`${header}${base}\n${script}\nreturn told(pcall(script))\n`);
}

/**
 * Moves each function past every `@slow-path` line before its first use, so that a run that returns
 * earlier does not create it.
 */
function deferFunctions(body: string): string {
  let available = "";
  return body
    .split(SLOW_PATH)
    .map((part) => {
      const all = available + part;
      const used = dropUnusedFunctions(all);
      const functions = all.split(FUNCTION).filter((_part, index) => index % 2 === 1);
      available = functions.filter((source) => !used.includes(source)).join("");
      return used;
    })
    .join("");
}

/**
 * Removes the functions that a script never references, because Redis recreates each function on
 * every run. A local function can only be referenced by later code, so one backward pass is enough.
 */
function dropUnusedFunctions(source: string): string {
  const referencedNames = new Set<string>();
  const included: string[] = [];
  for (const [index, piece] of [...source.split(FUNCTION).entries()].reverse()) {
    const words = piece.replaceAll(COMMENT_LINE, "").match(/\w+/g) ?? [];
    // The split puts the functions at the odd indexes. A function's name is its third word, after
    // `local function`.
    if (index % 2 === 1 && !referencedNames.has(words[2] ?? "")) continue;
    for (const word of words) referencedNames.add(word);
    included.unshift(piece);
  }
  return included.join("");
}

/**
 * Replaces each `@include` line with the library's source, whose own includes are replaced too. A
 * library is inserted only at its first mention.
 */
export function spliceLibraries(source: string, included = new Set<string>()): string {
  return source.replace(INCLUDE, (_line, path: string) => {
    if (included.has(path)) return "";
    included.add(path);
    return spliceLibraries(readFileSync(new URL(path, LUA_DIR), "utf8").trimEnd(), included);
  });
}

/**
 * Returns the scripts in the form that the ioredis constructor accepts. If they were defined later,
 * a pipelined call in the same tick might not find them (ioredis #2180).
 */
export function defineScripts(): Record<string, { lua: string }> {
  return Object.fromEntries(SCRIPT_NAMES.map((name) => [name, { lua: loadScript(name) }]));
}

/** Returns the primaries of a cluster, or else the single Redis client. */
export function primariesOf(client: ScriptClient): readonly Redis[] {
  return client instanceof Cluster ? client.nodes("master") : [client];
}

/** Returns the connection to the primary that a cluster's slot map names. */
export function primaryOfSlot(cluster: Cluster, slot: number): Redis | undefined {
  const address = cluster.slots[slot]?.[0];
  return cluster.nodes().find(({ options }) => [options.host, options.port].join(":") === address);
}

/**
 * Loads every script into each primary, once for each connection, so that a call rarely has to. It
 * sends one script at a time, because on a slow link the calls behind all of them would time out.
 */
export async function preloadScripts(client: ScriptClient): Promise<void> {
  await Promise.all(
    primariesOf(client).map(async (node) => {
      for (const name of SCRIPT_NAMES) await upload(node, encode(name).source);
    }),
  );
}

type ScriptMethod = (...args: readonly (string | number | Buffer)[]) => Promise<Reply>;

/**
 * Runs a script by its SHA-1 digest, and loads it if Redis does not have it yet.
 *
 * The method that ioredis adds for each script is the last resort, for a Redis that refuses SCRIPT
 * LOAD. It can send the source once for every concurrent call. It also uses EVAL, which caches
 * nothing if Redis rejects the call (MISCONF, NOREPLICAS), so NOSCRIPT could hide that error.
 */
export async function callScript(
  client: ScriptClient,
  name: ScriptName,
  { keys, args }: ScriptCall,
): Promise<Reply> {
  const { source, digest } = encode(name);
  const words = [keys.length, ...keys, ...args];
  const earlierUploads = uploadCount();
  try {
    return (await client.callBuffer("evalsha", digest, ...words)) as Reply;
  } catch (error) {
    if (!isScriptMissing(error)) throw error;
  }
  // An upload that was sent after the call serves it too. The retry follows it without waiting.
  const node =
    client instanceof Cluster
      ? primaryOfSlot(client, new Command("get", keys.slice(0, 1)).getSlot())
      : client;
  if (node !== undefined) upload(node, source, earlierUploads).catch(() => undefined);
  try {
    return (await client.callBuffer("evalsha", digest, ...words)) as Reply;
  } catch (error) {
    if (!isScriptMissing(error)) throw error;
  }
  // The types of ioredis cannot express the methods that it adds at run time.
  const methods = client as unknown as Record<`${ScriptName}Buffer`, ScriptMethod>;
  return await methods[`${name}Buffer`](...words);
}

function isScriptMissing(error: unknown): boolean {
  // A cluster client puts its own text before the reply.
  return error instanceof Error && /(^|ReplyError: )NOSCRIPT /.test(error.message);
}

function encode(name: ScriptName): EncodedScript {
  let script = ENCODED.get(name);
  if (script === undefined) {
    const source = Buffer.from(loadScript(name));
    script = { source, digest: createHash("sha1").update(source).digest("hex") };
    ENCODED.set(name, script);
  }
  return script;
}
