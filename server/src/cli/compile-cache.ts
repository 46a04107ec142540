/**
 * Lets Node 22 and later cache compiled code in the user's cache directory. Node's default is the
 * temporary directory, where another user could plant code.
 */
export function enableCompileCache(): void {
  // eslint-disable-next-line no-restricted-syntax -- this runs before any other module is loaded
  const { HOME = "", XDG_CACHE_HOME = "" } = process.env;
  const isXdg = XDG_CACHE_HOME.startsWith("/");
  const base = isXdg ? XDG_CACHE_HOME : HOME;
  try {
    // Under sudo, the directory may be another user's. Windows has no user ids.
    if (process.getBuiltinModule("node:fs").statSync(base).uid !== process.getuid?.()) return;
  } catch {
    return;
  }
  const { enableCompileCache: enable } = process.getBuiltinModule("node:module") as {
    enableCompileCache?: (directory: string) => unknown;
  };
  // Node ignores a directory that it cannot write to.
  enable?.(`${base}${isXdg ? "" : "/.cache"}/coatcheck`);
}
