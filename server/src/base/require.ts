/**
 * Loads a package synchronously. Call it where the package is needed, so that a command
 * that does not need the package starts without it.
 */
export const require = process.getBuiltinModule("node:module").createRequire(import.meta.url);
