import { readFileSync } from "node:fs";

import { Cluster, type Redis } from "ioredis";

import type { Reply } from "../reply/reply.js";

// `src/store/redis/link` and `dist/store/redis/link` are the same depth, so one path finds
// `server/lua` from both and the build never copies a script.
const LUA_DIR = new URL("../../../../lua/", import.meta.url);

/** The library that takes the arguments common to all scripts, and tells what is common to all replies. */
const BASE = "-- @include lib/base.lua";

const INCLUDE = /^-- @include (lib\/[a-z_]+\.lua)$/gm;

/** A function at the left margin, all of whose body is indented. */
const FUNCTION = /^(local function \w+\([\w, .]*\)\n(?: .*\n|\n)*end\n)/m;

const COMMENT_LINE = /^ *--.*$/gm;

/** The names of the scripts. Each is a file of `server/lua/`, whose header is its contract. */
export const SCRIPT_NAMES = [
  "append_denied",
  "check_rights",
  "create_session",
  "export_archive",
  "export_audit",
  "find_sessions",
  "has_request",
  "keep_ticket",
  "list_sessions",
  "measure_partition",
  "pull_revocations",
  "read_audit",
  "read_session",
  "read_statistics",
  "reap_sessions",
  "reassert_events",
  "recall_events",
  "replace_session",
  "revoke_device",
  "revoke_scope",
  "revoke_session",
  "rotate_session",
  "set_incident",
  "settle_sessions",
  "touch_sessions",
  "update_session",
  "rewrite_session",
  "validate_readonly",
  "validate_session",
] as const;

/** The name of a script. */
export type ScriptName = (typeof SCRIPT_NAMES)[number];

/** A connection on which the scripts are defined. */
export type ScriptClient = Redis | Cluster;

/** A script's keys, head first, and its arguments as its header lists them. */
export interface ScriptCall {
  readonly keys: readonly string[];
  readonly args: readonly (string | number | Buffer)[];
}

const SOURCES = new Map<ScriptName, string>();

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
 * Reads a script with its libraries. What comes after the base is a function of its own; a script
 * without the base asks nothing of a partition, and its reply is bare.
 */
function readScript(name: ScriptName): string {
  const source = readFileSync(new URL(`${name}.lua`, LUA_DIR), "utf8");
  if (!source.includes(BASE)) return source;
  const wrapped = source.replace(BASE, `${BASE}\nlocal function script()`);
  return dropUnusedFunctions(spliceLibraries(`${wrapped}end\nreturn told(script())\n`));
}

/**
 * Leaves out the functions that a script never names: Redis makes each anew at every run. Only what
 * follows a local function can name it, so one pass from the end finds them all.
 */
function dropUnusedFunctions(source: string): string {
  const named = new Set<string>();
  const kept: string[] = [];
  for (const [index, piece] of [...source.split(FUNCTION).entries()].reverse()) {
    const words = piece.replaceAll(COMMENT_LINE, "").match(/\w+/g) ?? [];
    // Every second piece is a function, and its third word is its name.
    if (index % 2 === 1 && !named.has(words[2] ?? "")) continue;
    for (const word of words) named.add(word);
    kept.unshift(piece);
  }
  return kept.join("");
}

/** Splices each library that a source names into it. Libraries do not nest. */
export function spliceLibraries(source: string): string {
  return source.replace(INCLUDE, (_line, path: string) =>
    readFileSync(new URL(path, LUA_DIR), "utf8").trimEnd(),
  );
}

/**
 * Loads the scripts as a connection's constructor takes them. A script that is defined
 * later may share a tick with a pipelined call, which would not find it (ioredis #2180).
 */
export function defineScripts(): Record<string, { lua: string }> {
  return Object.fromEntries(SCRIPT_NAMES.map((name) => [name, { lua: loadScript(name) }]));
}

/** Lists the nodes of a cluster that have data of their own, or the one Redis that there is. */
export function primariesOf(client: ScriptClient): readonly Redis[] {
  return client instanceof Cluster ? client.nodes("master") : [client];
}

/**
 * Makes Redis know every script before the first call.
 *
 * The library sends a script's source with its first call on a connection and then
 * takes it as known. But a call that Redis refuses (MISCONF, NOREPLICAS) leaves the
 * script unknown, and of calls side by side all but one would answer NOSCRIPT and
 * hide the refusal, to which there may be another way.
 */
export async function preloadScripts(client: ScriptClient): Promise<void> {
  const sources = SCRIPT_NAMES.map(loadScript);
  await Promise.all(
    primariesOf(client).flatMap((node) =>
      sources.map(async (source) => await node.script("LOAD", source)),
    ),
  );
}

type ScriptMethod = (...args: readonly (string | number | Buffer)[]) => Promise<Reply>;

/**
 * Runs a script by its digest, and loads it where Redis does not know it yet.
 *
 * The connection got a method for each script at run time, which the type of the
 * library cannot know: the one cast of the store is here.
 */
export async function callScript(
  client: ScriptClient,
  name: ScriptName,
  { keys, args }: ScriptCall,
): Promise<Reply> {
  const methods = client as unknown as Record<`${ScriptName}Buffer`, ScriptMethod>;
  return await methods[`${name}Buffer`](keys.length, ...keys, ...args);
}
