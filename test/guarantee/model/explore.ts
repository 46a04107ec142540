import type { Configuration } from "./configurations.js";
import { World } from "./system.js";
import { inWords } from "./trace.js";

/** The result of trying everything. */
interface Exploration {
  readonly states: number;
  readonly transitions: number;
  /** The most things that happened one after the other. */
  readonly depth: number;
  /** The states that the client and the authority were found in, each taken by itself. */
  readonly parts: World["sizes"];
  /** The features of the runs that were tried, see `featuresOf`. */
  readonly runs: readonly number[];
  /** The shortest way to a broken promise, and that promise. Undefined: there is none. */
  readonly counterexample: readonly string[] | undefined;
}

/**
 * Tries everything that can happen in a configuration, the short ways first, until nothing is left
 * that was not tried.
 */
export async function explore(configuration: Configuration): Promise<Exploration> {
  const world = await World.create(configuration);
  const first = await world.begin();
  const seen = new Set([world.keyOf(first)]);
  // The way to each state: the number of the state before, and which of its moves led on.
  const befores = [0];
  const turns = [0];
  const runs = new Set<number>();
  let frontier = [{ state: first, number: 0, run: 0 }];
  let transitions = 0;
  let depth = 0;
  function result(): Omit<Exploration, "counterexample"> {
    return { states: seen.size, transitions, depth, parts: world.sizes, runs: [...runs] };
  }
  for (; frontier.length > 0; depth += 1) {
    const next: typeof frontier = [];
    for (const { state, number, run } of frontier) {
      for (const [turn, move] of world.moves(state).entries()) {
        const reached = world.take(state, move) ?? (await world.make(state, move));
        transitions += 1;
        if (reached.fault !== undefined) {
          const way = [...wayTo(number, { befores, turns }), turn];
          const counterexample = await inWords(world, way);
          return { ...result(), counterexample };
        }
        const shown = run | world.featuresOf(state, move, reached);
        runs.add(shown);
        const key = world.keyOf(reached);
        if (seen.has(key)) continue;
        next.push({ state: reached, number: seen.size, run: shown });
        seen.add(key);
        befores.push(number);
        turns.push(turn);
      }
    }
    frontier = next;
  }
  depth -= 1;
  return { ...result(), counterexample: undefined };
}

function wayTo(
  number: number,
  { befores, turns }: { readonly befores: readonly number[]; readonly turns: readonly number[] },
): readonly number[] {
  const way: number[] = [];
  for (let at = number; at > 0; at = befores[at] ?? 0) way.push(turns[at] ?? 0);
  return way.reverse();
}
