/*
 * Defines a session rule as a table of cases. Both implementations run every row: `typescript`
 * calls the function in `server/src/session/`, and `lua` calls the one in `server/lua/lib/`.
 */

/** One case: its name, its input, and the result that both implementations must return. */
export type Row<Given, Expected> = readonly [name: string, given: Given, expected: Expected];

/** A table of cases and the two implementations to run them on. Inputs and results are JSON. */
interface RuleTable<Given, Expected> {
  readonly title: string;
  /** The TypeScript file's base name. The Lua library has the same name with underscores. */
  readonly fileName: string;
  /** The other Lua libraries that this rule needs besides `base`, in load order. */
  readonly after?: readonly string[];
  readonly rows: readonly Row<Given, Expected>[];
  readonly typescript: (given: Given) => Expected;
  /**
   * The body of a Lua function that takes `given`. KEYS are the partition's head and one session.
   */
  readonly lua: string;
}

/** A rule table with its types erased, so that different rules fit in one list. */
export interface Rule {
  readonly title: string;
  readonly libraries: readonly string[];
  readonly lua: string;
  readonly rows: readonly {
    readonly name: string;
    readonly given: unknown;
    readonly expected: unknown;
    readonly typescript: () => unknown;
  }[];
}

export function rule<Given, Expected>(table: RuleTable<Given, Expected>): Rule {
  const { title, fileName, after = [], lua, typescript } = table;
  return {
    title,
    libraries: ["base", ...after, fileName.replaceAll("-", "_")],
    lua,
    rows: table.rows.map(([name, given, expected]) => ({
      name,
      given,
      expected,
      typescript: () => typescript(given),
    })),
  };
}

/** Builds three boundary cases: 1 ms before a point in time, exactly at it, and 1 ms after it. */
export function around<Given, Expected>(
  name: (when: string, expected: Expected) => string,
  given: (offsetMs: number) => Given,
  [before, at, after]: readonly [Expected, Expected, Expected],
): Row<Given, Expected>[] {
  return [
    [name("1 ms before", before), given(-1), before],
    [name("exactly at", at), given(0), at],
    [name("1 ms after", after), given(1), after],
  ];
}
