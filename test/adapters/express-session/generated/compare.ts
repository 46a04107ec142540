// Compares a sequential program's run on express-session with its run on the replacement.

import { isDeepStrictEqual } from "node:util";

import { DIFFERENCES } from "./differences.ts";
import type { Exchange } from "./exchange.ts";
import { showsSession } from "./follower.ts";
import type { Program, Step } from "./program.ts";
import type { Entry } from "./run.ts";

/** A program and the logs of its two runs. */
export interface Runs {
  readonly program: Program;
  readonly originals: readonly Entry[];
  readonly replacements: readonly Entry[];
}

export type Field = keyof ReturnType<typeof outcomeOf>;

export type CookieEffect = "cleared" | "unchanged" | "renewed";

interface Mismatch {
  readonly index: number;
  readonly field: Field;
  readonly expected: unknown;
  readonly actual: unknown;
  /** The rule that allows it. */
  readonly rule: string | undefined;
}

/** Everything that the handler and the browser saw of one request. */
function outcomeOf(entry: Entry) {
  const { exchange, found } = entry;
  const { first, last, reply, results } = exchange ?? {};
  const { location, "content-type": type, "x-own": own } = reply?.headers ?? {};
  return {
    "stored session": found?.id,
    "stored data": found?.data,
    "stored maxAge": found?.maxAge,
    // Both handlers start from the replacement's stored session.
    "first data": [first?.sessionID, first?.data, first?.maxAge],
    results,
    "final data": [last?.sessionID, last?.data, last?.maxAge],
    status: reply?.status,
    body: reply?.body,
    headers: [location, type, own, reply?.cookies.filter((cookie) => cookie.startsWith("own="))],
    "cookie lifetime": lifetimeAfter(entry),
  };
}

function mismatchesOf(original: Entry, replacement: Entry) {
  const [expected, actual] = [outcomeOf(original), outcomeOf(replacement)];
  const ignored: Field[] = [];
  if (original.found?.id !== replacement.found?.id) ignored.push("stored data", "stored maxAge");
  return (Object.keys(expected) as Field[])
    .filter(
      (field) => !ignored.includes(field) && !isDeepStrictEqual(expected[field], actual[field]),
    )
    .map((field) => ({ field, expected: expected[field], actual: actual[field] }));
}

/** A rule may allow that a cookie is cleared, left alone or renewed, but no other lifetime. */
export function lifetimesOf(
  { options, first, last, performed }: Exchange,
  before: Entry | undefined,
) {
  const chosen = performed.flatMap((each) => (each.do === "max-age" ? [each.ms] : []));
  const known = [options.maxAge, first?.maxAge, ...chosen].map((ms) => ms ?? Infinity);
  const renewed = last?.maxAge === undefined ? known : [last.maxAge ?? Infinity];
  return { cleared: [0], unchanged: [lifetimeAfter(before)], renewed, outdated: known };
}

export function lifetimeAfter(entry: Entry | undefined): number {
  return Math.max(entry?.cookieLeftMs ?? 0, 0);
}

/** Returns each field of each request in which the two runs differ. */
export function compare({ program, originals, replacements }: Runs): Mismatch[] {
  const mismatches: Mismatch[] = [];
  const earlier: Exchange[] = [];
  let since: Step[] = [];
  /** The fields in which the next request may differ, with their rules. */
  let pending = new Map<Field, string>();
  for (const [index, replacement] of replacements.entries()) {
    const entry = originals[index];
    const [original, replaced] = [entry?.exchange, replacement.exchange];
    if (replaced === undefined) {
      since.push(replacement.step);
      continue;
    }
    if (entry === undefined || original === undefined) throw new Error("A run lacks a request");
    const found = { original: entry.found, replaced: replacement.found };
    const pair = {
      program,
      original,
      replaced,
      found,
      since,
      earlier,
      isStored: entry.isStored === true,
    };
    const allowed = new Map(pending);
    if (showsSession(replaced)) [since, pending] = [[], new Map<Field, string>()];
    const lifetimes = lifetimesOf(replaced, replacements[index - 1]);
    for (const [name, rule] of Object.entries(DIFFERENCES)) {
      if (!rule.applies(pair)) continue;
      const { request = [], next = [], cookie = ["cleared", "unchanged", "renewed"] } = rule;
      const fits = cookie.some((effect) => lifetimes[effect].includes(lifetimeAfter(replacement)));
      for (const field of request)
        if (fits || field !== "cookie lifetime") allowed.set(field, name);
      for (const field of next) pending.set(field, name);
    }
    earlier.push(replaced);
    for (const mismatch of mismatchesOf(entry, replacement))
      mismatches.push({ index, ...mismatch, rule: allowed.get(mismatch.field) });
  }
  return mismatches;
}
