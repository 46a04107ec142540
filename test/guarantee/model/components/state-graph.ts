/** A piece of real code, driven as a state machine. */
interface Component<Input, Output, View> {
  handle(input: Input): Output | Promise<Output>;
  /** States with equal fingerprints must behave identically. */
  fingerprint(): string;
  /** The state that invariants check. Called last, because a cache lookup changes the cache. */
  view(): View;
}

export interface Transition<Output> {
  readonly state: number;
  readonly output: Output;
}

interface StateNode<Input, View> {
  /** The inputs that lead here from the initial state. */
  readonly inputs: readonly Input[];
  readonly view: View;
  readonly steps: Map<string, Transition<unknown>>;
}

/**
 * The discovered states of one component, and the transitions between them.
 *
 * A component cannot be cloned, so a transition is computed by replaying all inputs from the
 * initial state. Transitions are memoized, because thousands of system states that differ only in
 * the authority deliver the same response to the same client state.
 */
export class StateGraph<Input, Output, View> {
  readonly #start: () => Component<Input, Output, View> | Promise<Component<Input, Output, View>>;
  readonly #nodes: StateNode<Input, View>[] = [];
  readonly #numbers = new Map<string, number>();

  constructor(
    start: () => Component<Input, Output, View> | Promise<Component<Input, Output, View>>,
  ) {
    this.#start = start;
  }

  get size(): number {
    return this.#nodes.length;
  }

  async begin(): Promise<number> {
    return this.#intern(await this.#start(), []);
  }

  view(state: number): View {
    return this.#at(state).view;
  }

  /** Returns a memoized transition, or undefined if it has not been computed yet. */
  known(state: number, key: string): Transition<Output> | undefined {
    return this.#at(state).steps.get(key) as Transition<Output> | undefined;
  }

  /** Computes and memoizes a transition. `key` uniquely identifies the input. */
  async compute(state: number, key: string, input: Input): Promise<Transition<Output>> {
    const { inputs, steps } = this.#at(state);
    const component = await this.#start();
    for (const before of inputs) await component.handle(before);
    const output = await component.handle(input);
    const step = { state: this.#intern(component, [...inputs, input]), output };
    steps.set(key, step);
    return step;
  }

  #intern(component: Component<Input, Output, View>, inputs: readonly Input[]): number {
    const text = component.fingerprint();
    const known = this.#numbers.get(text);
    if (known !== undefined) return known;
    const number = this.#nodes.length;
    this.#numbers.set(text, number);
    this.#nodes.push({ inputs, view: component.view(), steps: new Map() });
    return number;
  }

  #at(state: number): StateNode<Input, View> {
    const found = this.#nodes[state];
    if (found === undefined) throw new RangeError(`No state has the number ${state}`);
    return found;
  }
}
