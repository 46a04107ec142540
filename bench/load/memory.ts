import type { Child } from "../../test/kit/process/child.js";

/** The bytes of a process after garbage collection. */
export interface Memory {
  /** Objects and buffers. */
  readonly heap: number;
  readonly rss: number;
}

/**
 * The flags of a process whose memory is read. The young generation is held at 16 MB a half: V8
 * would grow and shrink it by more than anything that is looked for. And a collection compacts, or
 * the gaps between objects would count as growth.
 */
export const MEMORY_FLAGS = [
  "--expose-gc",
  "--compact-on-every-full-gc",
  "--min-semi-space-size=16",
  "--max-semi-space-size=16",
  `--import=${new URL("processes/memory-probe.mjs", import.meta.url).href}`,
];

/** Has a process that was started with `MEMORY_FLAGS` collect its garbage, and reads what is left. */
export async function readMemory(child: Child): Promise<Memory> {
  const nth = child.stdout.match(/^memory /gm)?.length ?? 0;
  if (!child.hasEnded) process.kill(child.pid, "SIGUSR2");
  const [, heap, rss] = await child.waitForLine(new RegExp(`^memory ${nth}: (\\d+) (\\d+)$`));
  return { heap: Number(heap), rss: Number(rss) };
}
