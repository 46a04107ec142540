/** Folder → the folders it may import from, for each workspace. */
export const ALLOWED_IMPORTS: Readonly<
  Record<"server" | "client", Readonly<Record<string, readonly string[]>>>
>;
