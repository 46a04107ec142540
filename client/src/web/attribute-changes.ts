/** The attributes that an update writes and removes. */
export interface Changes {
  readonly set: Map<string, string>;
  readonly remove: string[];
}

/** Returns the attributes after an update. */
export function withChanges(
  before: ReadonlyMap<string, string>,
  { set, remove }: Changes,
): Map<string, string> {
  const after = new Map(before);
  for (const [key, text] of set) after.set(key, text);
  for (const key of remove) after.delete(key);
  return after;
}

/** Returns the update that turns one set of attributes into another. */
export function difference(
  before: ReadonlyMap<string, string>,
  after: ReadonlyMap<string, string>,
): Changes {
  const set = new Map<string, string>();
  for (const [key, text] of after) if (before.get(key) !== text) set.set(key, text);
  return { set, remove: [...before.keys()].filter((key) => !after.has(key)) };
}

/** Returns the keys that an update writes or removes. */
export function keysOf({ set, remove }: Changes): Set<string> {
  return new Set([...set.keys(), ...remove]);
}
