/*
 * Describes a rule of sessions as rows of data. Both languages run every row: `typescript`
 * calls the function of `server/src/session/`, `lua` the one of `server/lua/lib/`.
 */

/** One row: its name, the input, and the answer of both languages. */
export type Row<Given, Expected> = readonly [name: string, given: Given, expected: Expected];

/** A table of rows with the two calls that have to answer them. Inputs and answers are JSON. */
interface RuleTable<Given, Expected> {
  /** The subject of the rows' names. */
  readonly title: string;
  /** The name of the file in both languages, as it is in TypeScript. */
  readonly stem: string;
  /** The libraries that the one of this name calls, in their order, besides base. */
  readonly after?: readonly string[];
  readonly rows: readonly Row<Given, Expected>[];
  readonly typescript: (given: Given) => Expected;
  /** The body of a Lua function of `given`. KEYS are the head and one session. */
  readonly lua: string;
}

/** A table whose types have done their work, so that different ones stand in one list. */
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

/** Makes a rule of a table. */
export function rule<Given, Expected>(table: RuleTable<Given, Expected>): Rule {
  const { title, stem, after = [], lua, typescript } = table;
  return {
    title,
    libraries: ["base", ...after, stem.replaceAll("-", "_")],
    lua,
    rows: table.rows.map(([name, given, expected]) => ({
      name,
      given,
      expected,
      typescript: () => typescript(given),
    })),
  };
}

/** The three rows around an instant: 1 ms before it, at it, and 1 ms after it. */
export function around<Given, Expected>(
  name: string,
  given: (offsetMs: number) => Given,
  [before, at, after]: readonly [Expected, Expected, Expected],
): Row<Given, Expected>[] {
  return [
    [`1 ms before ${name}`, given(-1), before],
    [`at ${name}`, given(0), at],
    [`1 ms after ${name}`, given(1), after],
  ];
}
