/**
 * One question and its measurement. Each file `bench/scenarios/<group>/<name>.ts` exports one as
 * `scenario`, so helpers live elsewhere. `run` throws where an answer was wrong, never for a slow one.
 */
export interface Scenario {
  readonly question: string;
  run(bench: Bench): Promise<Findings>;
}

/** The surroundings of one run of a scenario. */
export interface Bench {
  /** True if the run only shows that the scenario works, in a few seconds. */
  readonly quick: boolean;
  /** A private folder, removed afterwards. */
  readonly folder: string;
  /** The folder for CPU profiles of the replicas, if any are wanted. */
  readonly profileFolder: string | undefined;
  /** Says how far the scenario is. */
  readonly progress: (text: string) => void;
  /** Registers a clean-up. They run last first, also after a failure. */
  readonly defer: (cleanUp: () => unknown) => void;
}

/** The results of a scenario. Names are unique in it and stay the same from run to run. */
export interface Findings {
  readonly figures: readonly Figure[];
  readonly plots?: readonly Plot[];
  /** Sentences for the report: the sizes, and what was checked. */
  readonly notes?: readonly string[];
}

/** A measured quantity, or a ratio of two. It is reported as the median of its samples. */
export interface Figure {
  readonly name: string;
  /** For example `/s`, `µs`, `ms` or `B`; `×` for a ratio. */
  readonly unit: string;
  readonly better: "higher" | "lower";
  /** One value for each round. */
  readonly samples: readonly number[];
  /** Given, the figure is in the table at the top of the report. */
  readonly target?: Target;
}

/** A row of the table of targets. Without a bound the figure is only reported. */
export interface Target {
  /** The letter, a to n. Several figures may share one. */
  readonly row?: string;
  readonly atLeast?: number;
  readonly atMost?: number;
}

/** Lines over a numeric axis. Rates and CPU times are drawn as bars without being asked for. */
export interface Plot {
  readonly title: string;
  readonly x: Axis;
  readonly y: Axis;
  readonly points: readonly { readonly series: string; readonly x: number; readonly y: number }[];
}

interface Axis {
  /** With its unit. */
  readonly title: string;
  readonly log?: boolean;
}
