// Makes a real Redis behave like a managed service. Use the rewrites with `rewriteCommands`.

import type { Rewrite } from "../network/resp.ts";

/** Returns the directives that remove commands from Redis. */
export function withoutCommands(...commands: readonly string[]): Record<string, string> {
  return Object.fromEntries(commands.map((command) => [`rename-command ${command}`, ""]));
}

/**
 * Runs Lua statements before every call that a script makes. They can change `words`, or return a
 * reply instead. The `redis.acl_check_cmd` function is not affected.
 */
export function beforeScriptCalls(statements: string): Rewrite {
  const prelude = `
    local real = redis
    local function guarded(run)
      return function(...) local words = { ... }; ${statements}; return run(unpack(words)) end
    end
    local redis = setmetatable(
      { call = guarded(real.call), pcall = guarded(real.pcall) }, { __index = real })`;
  return (words) => words.map((word) => word.replace(/^#!lua.*/, `$&${prelude}`));
}

/** Changes the replies to INFO with Lua's `string.gsub`, but not inside scripts. */
export function editInfo(pattern: string, replacement: string): Rewrite {
  const script = "return (string.gsub(redis.call('INFO', unpack(ARGV, 3)), ARGV[1], ARGV[2]))";
  return ([name = "", ...rest]) =>
    name.toUpperCase() === "INFO"
      ? ["EVAL", script, "0", pattern, replacement, ...rest]
      : [name, ...rest];
}
