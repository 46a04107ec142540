import type { Figure } from "../scenario.ts";
import { median } from "../statistics.ts";

/** Formats a number with three significant digits. */
export function formatNumber(value: number): string {
  return Number.isFinite(value)
    ? value.toLocaleString("en-US", { maximumSignificantDigits: 3 })
    : "–";
}

/** Formats a figure's median with its unit, and its range if it has several samples. */
export function formatFigure({ samples, unit, text }: Figure): string {
  if (text !== undefined) return text;
  const middle = `${formatNumber(median(samples))} ${unit}`.trim();
  if (samples.length < 2) return middle;
  return `${middle} (${formatNumber(Math.min(...samples))} to ${formatNumber(Math.max(...samples))})`;
}

/** Formats a figure's target and whether its median reaches it. Empty if there is no target. */
export function formatVerdict({ target, samples }: Figure): string {
  const { atLeast, atMost } = target ?? {};
  const bounds = [
    ...(atLeast === undefined ? [] : [`≥ ${atLeast}`]),
    ...(atMost === undefined ? [] : [`≤ ${atMost}`]),
  ];
  if (bounds.length === 0) return "";
  const value = median(samples);
  const isReached = value >= (atLeast ?? -Infinity) && value <= (atMost ?? Infinity);
  return `${bounds.join(", ")}: ${isReached ? "reached" : "NOT REACHED"}`;
}
