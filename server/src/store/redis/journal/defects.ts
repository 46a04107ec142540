import type { JournalScan } from "./journal-directory.ts";
import { SEGMENT_AGE_MAX_MS } from "./segment-writer.ts";
import type { Receipt } from "./segment.ts";

/** Allows for an instance with a fast clock, which deletes an expired segment early, in ms. */
const CLOCK_SKEW_MS = 60_000;

/** The largest assumed difference between the clocks of Redis and an instance, in ms. */
export const CLOCK_ERROR_MS = 300_000;

/** A sign that a journal may lack events. */
export interface Defect {
  /** Names the file and the cause. */
  readonly text: string;
  /** The Unix time at which the loss began, in ms, if the files show it. */
  readonly fromMs?: number;
  /** The Unix time after which no event is missing, in ms, or Infinity if that is unknown. */
  readonly untilMs: number;
}

/** Returns the flaws of a journal. Their times allow for clock error. */
export function defectsOf(scan: JournalScan, nowMs: number): readonly Defect[] {
  const { segments, unreadable, markers } = scan;
  const lines = new Map(segments.map((segment) => [segment.name, segment.lines]));
  const shortened = segments
    .flatMap(({ receipts }) => receipts)
    .filter(({ name, untilMs }) => untilMs > nowMs + CLOCK_SKEW_MS && !unreadable.includes(name))
    .filter((receipt) => receipt.lines > (lines.get(receipt.name) ?? 0));
  return [
    ...[...markers].map(([name, atMs]) => markerDefect(name, atMs)),
    ...segments.filter(({ isDamaged }) => isDamaged).map((each) => segmentDefect(each, "damaged")),
    ...unreadable.map((name) => ({ text: `${name} cannot be read`, untilMs: Infinity })),
    ...shortened.map((each) => segmentDefect(each, lines.has(each.name) ? "truncated" : "missing")),
  ];
}

/** Returns a receipt for each segment with events that no receipt covers yet. */
export function dueReceipts({ segments }: JournalScan, lifetimeMs: number): readonly Receipt[] {
  const covered = new Map<string, number>();
  for (const { name, lines } of segments.flatMap(({ receipts }) => receipts)) {
    covered.set(name, Math.max(lines, covered.get(name) ?? 0));
  }
  return segments
    .filter(({ name, lines, newestMs }) => newestMs > 0 && lines > (covered.get(name) ?? 0))
    .map(({ name, lines, newestMs }) => ({
      name,
      lines,
      newestMs,
      untilMs: newestMs + lifetimeMs,
    }));
}

function markerDefect(name: string, atMs: number): Defect {
  const untilMs = atMs + CLOCK_ERROR_MS;
  if (name.endsWith(".overflow.incomplete")) {
    const text = `${name} records that the journal exceeded journal_bytes_max`;
    // Older events were deleted earlier, when they were equally far in the past.
    return { text, fromMs: atMs - CLOCK_ERROR_MS, untilMs };
  }
  if (name.endsWith(".lost.incomplete")) {
    return { text: `${name} records that a write failed or a file was deleted`, untilMs };
  }
  // This marker has the time at which the delay began. Events were lost until the process died.
  const text = `${name} records that an instance stopped waiting for a slow disk`;
  return { text, untilMs: Infinity };
}

/** The lost lines may be later than any known one, but a segment is written only for an hour. */
function segmentDefect(
  { name, newestMs }: Pick<Receipt, "name" | "newestMs">,
  problem: string,
): Defect {
  const createdMs = Number(/\.(\d+)-\w+\.journal$/.exec(name)?.[1] ?? Infinity);
  return {
    text: `${name} is ${problem}`,
    fromMs: createdMs - CLOCK_ERROR_MS,
    untilMs: Math.max(createdMs, newestMs) + SEGMENT_AGE_MAX_MS + CLOCK_ERROR_MS,
  };
}
