import type { KeySpace } from "../scripts/keys.js";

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

/** The feature that is missing if the server rejects the checking script itself. */
export const SCRIPT_FLAGS = "EVAL with #!lua flags";

/** Names a command that the server does not run in scripts. */
export function inScripts(command: string): string {
  return `${command} in scripts`;
}

/** Lists the commands to run. None of them changes data. */
export function featureProbes(keys: KeySpace): readonly FeatureProbe[] {
  return [
    infoProbe("replication", ["role", "master_replid"]),
    infoProbe("memory", ["used_memory", "maxmemory"]),
    { words: ["TIME"], missing: (_text, isError) => (isError ? [inScripts("TIME")] : []) },
    {
      words: ["EXISTS", keys.head(0)],
      // Other errors are expected, because most nodes of a cluster do not hold this key.
      missing: (text) => (text.includes("undeclared") ? [inScripts("undeclared keys")] : []),
    },
  ];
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
