import { readdirSync, renameSync, writeFileSync } from "node:fs";

/** The wall clock of one process, which can be stepped while it runs. Its monotonic clock is true. */
export class WallClock {
  /** The environment that makes a process read this clock. */
  readonly env: Readonly<Record<string, string>>;
  readonly #file: string;

  /** A clock that is right. `file` is where its error is written. */
  constructor(file: string) {
    this.#file = file;
    this.step(0);
    this.env =
      PRELOADED === undefined
        ? {}
        : {
            LD_PRELOAD: PRELOADED,
            FAKETIME_TIMESTAMP_FILE: file,
            FAKETIME_DONT_FAKE_MONOTONIC: "1",
            // It reads the file once a second.
            FAKETIME_CACHE_DURATION: "1",
          };
  }

  /** True if there is libfaketime on this machine. */
  static get canStep(): boolean {
    return PRELOADED !== undefined;
  }

  /** Sets the clock so many seconds off the true time. The process notices within two seconds. */
  step(seconds: number): void {
    writeFileSync(`${this.#file}.next`, `${seconds < 0 ? "" : "+"}${String(seconds)}\n`);
    renameSync(`${this.#file}.next`, this.#file);
  }
}

/**
 * The libraries to load before all others. The C library comes second, so that its malloc serves
 * from the beginning: the one of Redis asks for the time before libfaketime can tell it.
 */
const PRELOADED = findPreloaded();

function findPreloaded(): string | undefined {
  const { sharedObjects } = process.report.getReport() as { sharedObjects: readonly string[] };
  const libc = sharedObjects.find((path) => path.endsWith("/libc.so.6"));
  for (const folder of readdirSync("/usr/lib").filter((name) => name.includes("linux-gnu"))) {
    const path = `/usr/lib/${folder}/faketime`;
    try {
      if (readdirSync(path).includes("libfaketime.so.1"))
        return `${path}/libfaketime.so.1:${libc ?? ""}`;
    } catch {
      // There is none for this architecture.
    }
  }
  return undefined;
}
