import { readdirSync, renameSync, writeFileSync } from "node:fs";

/** Steps a child process's wall clock with libfaketime. Its monotonic clock is not affected. */
export class WallClock {
  /** The environment that makes a process read this clock. */
  readonly env: Readonly<Record<string, string>>;
  readonly #file: string;

  /** Starts with no offset. libfaketime reads the offset from `file`. */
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
            // libfaketime rereads the file once a second.
            FAKETIME_CACHE_DURATION: "1",
          };
  }

  /** True if there is libfaketime on this machine. */
  static get canStep(): boolean {
    return PRELOADED !== undefined;
  }

  /** Sets the offset from the real time. It takes effect within two seconds. */
  step(seconds: number): void {
    writeFileSync(`${this.#file}.next`, `${seconds < 0 ? "" : "+"}${String(seconds)}\n`);
    renameSync(`${this.#file}.next`, this.#file);
  }
}

/**
 * The value of LD_PRELOAD. It includes libc so that libc's malloc is used from the start: Redis's
 * own allocator reads the time before libfaketime is initialized.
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
      // libfaketime is not installed for this architecture.
    }
  }
  return undefined;
}
