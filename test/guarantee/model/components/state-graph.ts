/** A shipped part: something goes in, and comes out changed. */
interface Part<Input, Output, View> {
  take(input: Input): Output | Promise<Output>;
  /** Equal texts mean equal futures. */
  describe(): string;
  /** The view that invariants look at. It is asked last, because asking a cache is using it. */
  view(): View;
}

/** The outcome of one input in one state. */
export interface PartStep<Output> {
  readonly state: number;
  readonly output: Output;
}

interface Reached<Input, View> {
  /** The way here from the beginning. */
  readonly inputs: readonly Input[];
  readonly view: View;
  readonly steps: Map<string, PartStep<unknown>>;
}

/**
 * The states that one part was found in, and the steps between them.
 *
 * A part cannot be copied, so a step is found by playing all inputs from the beginning. Each is
 * played once: the client meets the same answer in the same state in thousands of worlds, which
 * differ in what the authority does meanwhile.
 */
export class PartGraph<Input, Output, View> {
  readonly #start: () => Part<Input, Output, View> | Promise<Part<Input, Output, View>>;
  readonly #reached: Reached<Input, View>[] = [];
  readonly #numbers = new Map<string, number>();

  constructor(start: () => Part<Input, Output, View> | Promise<Part<Input, Output, View>>) {
    this.#start = start;
  }

  get size(): number {
    return this.#reached.length;
  }

  /** Finds the state in which the part begins. */
  async begin(): Promise<number> {
    return this.#enter(await this.#start(), []);
  }

  view(state: number): View {
    return this.#at(state).view;
  }

  /** The step that was taken before; undefined where it has to be played. */
  known(state: number, key: string): PartStep<Output> | undefined {
    return this.#at(state).steps.get(key) as PartStep<Output> | undefined;
  }

  /** Plays an input in a state. `key` stands for it among all inputs. */
  async play(state: number, key: string, input: Input): Promise<PartStep<Output>> {
    const { inputs, steps } = this.#at(state);
    const part = await this.#start();
    for (const before of inputs) await part.take(before);
    const output = await part.take(input);
    const step = { state: this.#enter(part, [...inputs, input]), output };
    steps.set(key, step);
    return step;
  }

  #enter(part: Part<Input, Output, View>, inputs: readonly Input[]): number {
    const text = part.describe();
    const known = this.#numbers.get(text);
    if (known !== undefined) return known;
    const number = this.#reached.length;
    this.#numbers.set(text, number);
    this.#reached.push({ inputs, view: part.view(), steps: new Map() });
    return number;
  }

  #at(state: number): Reached<Input, View> {
    const found = this.#reached[state];
    if (found === undefined) throw new RangeError(`No state has the number ${state}`);
    return found;
  }
}
