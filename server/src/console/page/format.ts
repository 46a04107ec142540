const UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
] as const;

/** Formats a duration in its largest unit, as in "3 s" or "12 min". */
export function durationText(ms: number): string {
  const [name, size] = UNITS.find(([, unit]) => ms >= 2 * unit || ms === unit) ?? ["s", 1000];
  if (ms < 1000) return `${Math.round(ms)} ms`;
  return `${Number((ms / size).toFixed(ms < 10_000 ? 1 : 0))} ${name}`;
}

/** Formats the time since `atMs`. */
export function agoText(atMs: number): string {
  const minutes = Math.floor((Date.now() - atMs) / 60_000);
  return minutes < 2 ? "just now" : `${durationText(minutes * 60_000)} ago`;
}

/** Formats a UTC date, as in 2026-03-01. */
export function dateText(atMs: number): string {
  return new Date(atMs).toISOString().slice(0, 10);
}

/** Formats a UTC time of day, as in 14:05:09. */
export function clockText(atMs: number): string {
  return new Date(atMs).toISOString().slice(11, 19);
}

/** Formats a date and time, or returns an empty string. */
export function timeText(atMs: number | undefined): string {
  return atMs === undefined ? "" : `${dateText(atMs)} ${clockText(atMs)} UTC`;
}

/** Formats a count with its noun, as in "1 event" or "1,200 events". */
export function countText(count: number, noun: string): string {
  return `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;
}

/** Formats an upper bound. It is rounded up, so that it stays true. */
export function boundText(ms: number): string {
  return `${Math.ceil(ms / 100) / 10} s`;
}
