/**
 * One benchmark. Each file `bench/scenarios/<group>/<name>.ts` exports one as `scenario`, so helper
 * modules must live elsewhere. `run` throws if a response was wrong, but never because it was slow.
 */
export interface Scenario {
  /** The heading of the scenario's section in the report. */
  readonly title: string;
  readonly question: string;
  /**
   * The figures that the report shows, besides those with a `target`. Without it, the manual omits
   * the scenario, and a local report lists all its figures.
   */
  readonly tables?: readonly Table[];
  /** The scenario's own command-line flags, by name without the dashes. */
  readonly options?: Readonly<Record<string, Option>>;
  /** The parts that positional arguments can select. */
  readonly parts?: readonly string[];
  run(bench: Bench): Promise<Findings>;
}

interface Option {
  readonly type: "string" | "boolean";
  readonly description: string;
  readonly default?: string | boolean;
  /** The value of a string flag that is given without a value. */
  readonly implied?: string;
}

/** A table in the report. Each cell shows the median of one figure. */
export interface Table {
  /** The heading of the first column, which holds the row labels. */
  readonly heading: string;
  /** Maps each row's key to its label. */
  readonly rows: Readonly<Record<string, string>>;
  /** Maps each column's heading to a figure name, in which `*` stands for the row's key. */
  readonly columns: Readonly<Record<string, string>>;
  /** If set, the first column of figures is also drawn as a bar chart with this title. */
  readonly chart?: string;
}

/** The context of one run of a scenario. */
export interface Bench {
  /** True if the run lasts a few seconds and only checks that the scenario works. */
  readonly quick: boolean;
  /** The values of `Scenario.options`, with their defaults applied. */
  readonly options: Readonly<Record<string, string | boolean | undefined>>;
  /** The selected parts, in the order of `Scenario.parts`. All parts if the user named none. */
  readonly parts: readonly string[];
  /** A temporary directory that is removed after the run. */
  readonly folder: string;
  /** The directory for CPU profiles of the authority instances, if `--profile` was given. */
  readonly profileFolder: string | undefined;
  /** Shows the scenario's progress on the terminal. */
  readonly progress: (text: string) => void;
  /** Registers a cleanup step. The steps run in reverse order, even after a failure. */
  readonly defer: (cleanUp: () => unknown) => void;
}

/** The results of a scenario. Figure names must be unique and stay the same from run to run. */
export interface Findings {
  readonly figures: readonly Figure[];
  readonly plots?: readonly Plot[];
  /** Paragraphs for the report that describe the method, the sizes and the checks. */
  readonly notes?: readonly string[];
  /** The checks that failed. The figures are still printed and recorded, but the command fails. */
  readonly violations?: readonly string[];
}

/** A measured quantity, or a ratio of two. It is reported as the median of its samples. */
export interface Figure {
  readonly name: string;
  /** For example `/s`, `µs`, `ms` or `B`; `×` for a ratio. */
  readonly unit: string;
  readonly better: "higher" | "lower";
  /** One value for each round. */
  readonly samples: readonly number[];
  /** Shown in place of the rounded median. See `count` and `text` in statistics.ts. */
  readonly text?: string;
  /** If set, the report lists the figure by name, and `--compare` fails if it gets worse. */
  readonly target?: Target;
}

/**
 * The goal for a figure's median. An empty target lists the figure in the report without a goal.
 */
export interface Target {
  readonly atLeast?: number;
  readonly atMost?: number;
}

/** A line chart with numeric axes. */
export interface Plot {
  readonly title: string;
  readonly x: Axis;
  readonly y: Axis;
  readonly points: readonly { readonly series: string; readonly x: number; readonly y: number }[];
}

interface Axis {
  /** The axis label, including the unit. */
  readonly title: string;
  readonly log?: boolean;
}
