// Explains why this Node cannot run a command, so that the launcher can stop before a long install.

export const NEEDS_POSIX = "The npm scripts need a POSIX system, such as WSL";

/** `process.execve` exists on these platforms too, and throws. */
const WITHOUT_EXECVE = ["win32", "os400"];

/** Returns the reason why the launcher cannot hand over to another Node program, if there is one. */
export function findPlatformProblem() {
  return WITHOUT_EXECVE.includes(process.platform)
    ? `${NEEDS_POSIX}, because Node has no execve on ${process.platform}`
    : undefined;
}

/** Returns the reason why Node cannot run the TypeScript source, if there is one. */
export function findSourceProblem() {
  const needs = "This command runs Coatcheck's TypeScript source";
  if (process.features.typescript === false) {
    return Reflect.get(process.config.variables, "node_use_amaro") === false
      ? `${needs}, but ${process.execPath} was built without type stripping. Use a Node from nodejs.org`
      : `${needs}, but Node's type stripping is turned off. Remove --no-strip-types and ` +
          "--no-experimental-strip-types from NODE_OPTIONS";
  }
  const fix = findSymlinkFix();
  if (fix === undefined) return undefined;
  return (
    `${needs}, but Node is set to preserve symbolic links. It would load the clone's own packages ` +
    `from node_modules, where it strips no types. ${fix}`
  );
}

/**
 * Node has no API for this setting. Its last option wins over the variable, may be quoted or have
 * underscores, and ignores a value.
 */
function findSymlinkFix() {
  const { NODE_OPTIONS: options = "", NODE_PRESERVE_SYMLINKS: variable } = process.env;
  const last = options
    .replaceAll('"', "")
    .replaceAll("_", "-")
    .split(" ")
    .findLast((option) => /^--(?:no-)?preserve-symlinks(?:=|$)/.test(option));
  if (last === undefined) return variable === "1" ? "Unset NODE_PRESERVE_SYMLINKS" : undefined;
  return last.startsWith("--no-") ? undefined : "Remove --preserve-symlinks from NODE_OPTIONS";
}
