import type { Configuration } from "./configurations.ts";
import { System } from "./system.ts";
import { formatTrace } from "./trace.ts";

interface Exploration {
  readonly states: number;
  readonly transitions: number;
  /** The length of the longest run. */
  readonly depth: number;
  /** The number of distinct states of each component. */
  readonly components: System["sizes"];
  /** The feature bit mask of each explored run. See `featuresOf`. */
  readonly runs: readonly number[];
  /** The shortest trace that violates an invariant, followed by the violation. */
  readonly counterexample: readonly string[] | undefined;
}

/** Explores every reachable state of a configuration, breadth first. */
export async function explore(configuration: Configuration): Promise<Exploration> {
  const system = await System.create(configuration);
  const first = await system.begin();
  const seen = new Set([system.keyOf(first)]);
  // For each state: the number of its parent, and the index of the action that led to it.
  const parents = [0];
  const actionIndexes = [0];
  const runs = new Set<number>();
  let frontier = [{ state: first, number: 0, run: 0 }];
  let transitions = 0;
  let depth = 0;
  function result(): Omit<Exploration, "counterexample"> {
    return { states: seen.size, transitions, depth, components: system.sizes, runs: [...runs] };
  }
  for (; frontier.length > 0; depth += 1) {
    const next: typeof frontier = [];
    for (const { state, number, run } of frontier) {
      for (const [actionIndex, action] of system.actions(state).entries()) {
        const reached = system.applyMemoized(state, action) ?? (await system.apply(state, action));
        transitions += 1;
        if (reached.violation !== undefined) {
          const path = [...pathTo(number, { parents, actionIndexes }), actionIndex];
          const counterexample = await formatTrace(system, path);
          return { ...result(), counterexample };
        }
        const shown = run | system.featuresOf(state, action, reached);
        runs.add(shown);
        const key = system.keyOf(reached);
        if (seen.has(key)) continue;
        next.push({ state: reached, number: seen.size, run: shown });
        seen.add(key);
        parents.push(number);
        actionIndexes.push(actionIndex);
      }
    }
    frontier = next;
  }
  depth -= 1;
  return { ...result(), counterexample: undefined };
}

function pathTo(
  number: number,
  {
    parents,
    actionIndexes,
  }: { readonly parents: readonly number[]; readonly actionIndexes: readonly number[] },
): readonly number[] {
  const path: number[] = [];
  for (let at = number; at > 0; at = parents[at] ?? 0) path.push(actionIndexes[at] ?? 0);
  return path.reverse();
}
