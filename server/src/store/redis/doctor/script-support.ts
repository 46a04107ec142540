import { driverMessage, replyCode } from "../connection/redis-error.ts";
import type { KeySpace } from "../scripts/keys.ts";
import type { ScriptClient } from "../scripts/script-loader.ts";

/*
 * The features that Coatcheck's scripts need from Redis, apart from permissions. A server can allow
 * a command in general and still forbid it in scripts, as Redis Enterprise does with INFO. No ACL
 * check reveals that, so `lua/check_rights.lua` runs these read-only commands.
 */

/** A command to run in a script. */
interface FeatureProbe {
  readonly words: readonly string[];
  /** Names the features that the command's reply, or else its error, shows to be missing. */
  readonly missing: (text: string, isError: boolean) => readonly string[];
}

/** The feature that is missing if the server rejects even an empty script. */
export const SCRIPT_FLAGS = "EVAL with #!lua flags";

/** Names a command that the server does not run in scripts. */
export function inScripts(command: string): string {
  return `${command} in scripts`;
}

/** Lists the commands to run, except the optional ones. None of them changes data. */
export function featureProbes(
  keys: KeySpace,
  optional: readonly string[],
): readonly FeatureProbe[] {
  const probes: FeatureProbe[] = [
    infoProbe("replication", ["role", "master_replid"]),
    infoProbe("memory", ["used_memory", "maxmemory"]),
    { words: ["TIME"], missing: (_text, isError) => (isError ? [inScripts("TIME")] : []) },
    {
      words: ["EXISTS", keys.head(0)],
      // Other errors are expected, because most nodes of a cluster do not hold this key.
      missing: (text) => (text.includes("undeclared") ? [inScripts("undeclared keys")] : []),
    },
  ];
  return probes.filter(({ words: [name = ""] }) => !optional.includes(name));
}

/** Returns the message of an error about scripts, and throws any other, such as a full client table. */
export function requireScriptError(error: unknown): string {
  if (replyCode(error) !== "ERR" || !/script|eval/i.test(driverMessage(error))) throw error;
  return driverMessage(error);
}

/** Finds out why the server rejected the whole checking script, by running each command alone. */
export async function explainRejection(
  client: ScriptClient,
  keys: KeySpace,
  probes: readonly FeatureProbe[],
): Promise<readonly string[]> {
  const script = "#!lua flags=no-writes,allow-oom\nreturn ARGV[1] and redis.call(unpack(ARGV))";
  function errorOf(words: readonly string[]): Promise<string> {
    return client.eval(script, 1, keys.head(0), ...words).then(() => "", requireScriptError);
  }
  if ((await errorOf([])) !== "") return [SCRIPT_FLAGS];
  const features: string[] = [];
  for (const { words, missing } of probes) {
    const message = await errorOf(words);
    if (message !== "") features.push(...missing(message, true));
  }
  return features.length > 0 ? features : ["EVAL without keys, or redis.acl_check_cmd"];
}

function infoProbe(section: string, fields: readonly string[]): FeatureProbe {
  return {
    words: ["INFO", section],
    missing: (text, isError) =>
      isError
        ? [inScripts("INFO")]
        : fields
            .filter((field) => !text.includes(`\n${field}:`))
            .map((field) => `the field ${field} of INFO ${section}`),
  };
}
