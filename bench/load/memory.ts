import type { Child } from "../../test/kit/process/child.ts";

/** The memory use of a process after garbage collection, in bytes. */
export interface Memory {
  /** Objects and buffers. */
  readonly heap: number;
  readonly rss: number;
}

/** The Node flags that `readMemory` needs. They do not change a process's use of CPU. */
export const PROBE_FLAGS = [
  "--expose-gc",
  `--import=${new URL("processes/memory-probe.mjs", import.meta.url).href}`,
];

/**
 * The flags for finding leaks. Each semi-space is fixed at 16 MB, because V8's resizing
 * would hide a leak. Every full collection compacts, so that fragmentation does not count as
 * growth.
 */
export const MEMORY_FLAGS = [
  ...PROBE_FLAGS,
  "--compact-on-every-full-gc",
  "--min-semi-space-size=16",
  "--max-semi-space-size=16",
];

/**
 * Forces garbage collection in a process that has `PROBE_FLAGS`, and reads its memory use.
 *
 * @param unusedPages V8 can retain the pages that a collection has emptied. Releasing them makes
 *   the resident size steady, but also discards compiled code.
 */
export async function readMemory(
  child: Child,
  unusedPages: "retained" | "released" = "retained",
): Promise<Memory> {
  const nth = child.stdout.match(/^memory /gm)?.length ?? 0;
  if (!child.hasEnded) process.kill(child.pid, unusedPages === "retained" ? "SIGUSR2" : "SIGWINCH");
  const [, heap, rss] = await child.waitForLine(new RegExp(`^memory ${nth}: (\\d+) (\\d+)$`));
  return { heap: Number(heap), rss: Number(rss) };
}
