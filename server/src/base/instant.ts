/**
 * The error for a date string that is invalid or ambiguous. `why` completes a sentence that begins
 * with "It", and never quotes the input.
 */
export class InstantError extends Error {
  override readonly name = "InstantError";
  readonly why: string;

  constructor(why: string) {
    super(`It ${why}.`);
    this.why = why;
  }
}

/** A point in time that was parsed from a string. */
export interface ParsedInstant {
  /** Milliseconds since 1970. */
  readonly atMs: number;
  /** False if the string has no time zone, in which case `parseInstant` assumed one. */
  readonly hasZone: boolean;
}

const LENGTH_MAX = 100;
const NOT_AN_INSTANT = "is not a date such as 2026-01-31 or 2026-01-31T12:00:00Z";
const MONTHS =
  "january february march april may june july august september october november december".split(
    " ",
  );
/** The zone names of RFC 2822, in hours from UTC. Other names, such as IST, are not unique. */
const ZONES = new Map(
  Object.entries({
    ...{ z: 0, ut: 0, utc: 0, gmt: 0 },
    ...{ edt: -4, est: -5, cdt: -5, cst: -6, mdt: -6, mst: -7, pdt: -7, pst: -8 },
  }),
);

const EPOCH = /^(\d{9,13}|\d{16}|\d{19})(?:\.\d+)?$/;
const ISO_DATE = /^\d{4}-\d\d(?:-\d\d)?$/;
const WEEKDAY = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*/;
/**
 * Matches the text to ignore after a UTC offset: the zone name that JavaScript, Java and Go print
 * there, and Go's monotonic clock reading.
 */
const AFTER_OFFSET = /(?<=:\d\d(?:\.\d{1,9})? ?(?:gmt)?(?:[+-]\d\d:?\d\d|z))(?: ?[([].*| \D.*)$/;
const TIME =
  /(?:(?<=\d)t|\s)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?(?: ?([ap]m))?(?: ?([a-z]+))?(?: ?([+-])(\d\d?)(?::?(\d\d))?)?(?=\s|$)/;

/**
 * Reads an instant: ISO 8601, a date with the name of its month (as in HTTP or `date`), a numeric
 * date that has only one reading, or Unix time in s, ms, µs or ns. Throws an `InstantError`.
 *
 * Without a time zone, `2026-01-31` is midnight UTC and every other form is local time, as in
 * JavaScript. Unlike `Date.parse`, this never guesses the order of day and month, and never turns
 * 30 February into 2 March.
 */
export function parseInstant(input: string): ParsedInstant {
  if (input.length > LENGTH_MAX) throw new InstantError(NOT_AN_INSTANT);
  const text = input.trim().toLowerCase().replaceAll(/\s+/g, " ").replace(AFTER_OFFSET, "");
  const digits = EPOCH.exec(text)?.[1]?.length;
  if (digits !== undefined) return { atMs: epochMs(text, digits), hasZone: true };

  const time = TIME.exec(text);
  const dateText = text.replace(TIME, " ").replace(WEEKDAY, "");
  const dateOnlyZone = /(?:z| utc| gmt)$/.exec(dateText);
  const [year, month, day] = readDate(dateText.slice(0, dateOnlyZone?.index));
  const clock = time === null ? [] : readTimeOfDay(time);
  const offsetMs = dateOnlyZone === null ? readOffsetMs(time ?? []) : 0;
  const atMs =
    offsetMs === undefined && !ISO_DATE.test(text)
      ? new Date(year, month - 1, day, ...clock).getTime()
      : Date.UTC(year, month - 1, day, ...clock) - (offsetMs ?? 0);
  return { atMs, hasZone: offsetMs !== undefined };
}

function epochMs(text: string, digits: number): number {
  return digits < 12
    ? Math.floor(Number(text) * 1000)
    : Number(text.slice(0, Math.min(13, digits)));
}

function readDate(text: string): readonly [year: number, month: number, day: number] {
  const [year = NaN, month = NaN, day = 1] = toYearMonthDay(text.match(/[^\s,./-]+/g) ?? []);
  if (Number.isNaN(year + month + day)) throw new InstantError(NOT_AN_INSTANT);
  const daysInMonth = new Date(Date.UTC(year, month, 0)).getUTCDate();
  if (month < 1 || month > 12 || day < 1 || day > daysInMonth) {
    throw new InstantError("names a day that does not exist");
  }
  return [year, month, day];
}

/**
 * Orders the parts of a date as year, month and day. Returns an empty array if they do not form a
 * date, and throws an `InstantError` if day and month are ambiguous.
 */
function toYearMonthDay(words: readonly string[]): readonly number[] {
  const year = words.find((word) => /^\d{4}$/.test(word));
  const numbers = words.filter((word) => /^\d\d?$/.test(word)).map(Number);
  const months = words
    .map((word) => 1 + MONTHS.findIndex((name) => word.length >= 3 && name.startsWith(word)))
    .filter((month) => month > 0);
  const parts = [...months, ...numbers];
  if (year === undefined || parts.length + 1 !== words.length) return [];
  if (months.length > 1 || parts.length > 2) return [];
  if (months.length === 1 || words[0] === year) return [Number(year), ...parts];
  const [first = NaN, second = NaN] = numbers;
  if (first !== second && first <= 12 && second <= 12) {
    throw new InstantError("is ambiguous, because day and month can be swapped; write YYYY-MM-DD");
  }
  return [Number(year), Math.min(first, second), Math.max(first, second)];
}

/** Returns hours, minutes, seconds and milliseconds. */
function readTimeOfDay([
  ,
  h,
  m,
  s = "0",
  fraction = "",
  meridiem,
]: RegExpExecArray): readonly number[] {
  const [hours, minutes, seconds] = [Number(h), Number(m), Number(s)];
  const millis = Number(fraction.padEnd(3, "0").slice(0, 3));
  const isEndOfDay = hours === 24 && minutes + seconds + millis === 0;
  const isHour = meridiem === undefined ? hours < 24 || isEndOfDay : hours <= 12;
  if (!isHour || minutes > 59 || seconds > 59) {
    throw new InstantError("names a time of day that does not exist");
  }
  const hoursOfDay = meridiem === undefined ? hours : (hours % 12) + (meridiem === "pm" ? 12 : 0);
  return [hoursOfDay, minutes, seconds, millis];
}

/** Returns the offset from UTC, or undefined if the time has no zone. */
function readOffsetMs(time: readonly (string | undefined)[]): number | undefined {
  const [name, sign, hours = "0", minutes = "0"] = time.slice(6);
  if (name === undefined && sign === undefined) return undefined;
  const zoneHours = name === undefined ? 0 : ZONES.get(name);
  if (zoneHours === undefined || Number(hours) > 23 || Number(minutes) > 59) {
    throw new InstantError("has an unknown time zone; write Z or an offset such as +01:00");
  }
  if (sign === undefined) return zoneHours * 3_600_000;
  return (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
}
