// Compares a sequential program's run on express-session with its run on the replacement.

import { isDeepStrictEqual } from "node:util";

import { DIFFERENCES } from "./differences.js";
import type { Program, Step } from "./program.js";
import type { Entry } from "./run.js";

interface Comparison {
  /** The number of requests that had the same outcome. */
  equal: number;
  /** The allowed difference that ended the comparison. */
  allowed?: string;
  violation?: readonly [kind: string, detail: string];
}

/** Everything that the handler and the browser saw of one request. */
function outcomeOf(log: readonly Entry[], index: number): Record<string, unknown> {
  const { first, last, reply, results } = log[index]?.exchange ?? {};
  const { location, "content-type": type, "x-own": own } = reply?.headers ?? {};
  const ids = log.slice(0, index).map((entry) => entry.exchange?.last?.sessionID);
  return {
    data: first?.data,
    maxAge: first?.maxAge,
    // The ids are random, so compare which requests share one.
    "session id": [ids.indexOf(first?.sessionID), first?.sessionID === last?.sessionID],
    status: reply?.status,
    results,
    "final data": [last?.data, last?.maxAge],
    body: reply?.body,
    headers: [location, type, own, reply?.cookies.filter((cookie) => cookie.startsWith("own="))],
    "cookie lifetime":
      Object.keys(last?.data ?? {}).length > 0 && Math.max(log[index]?.cookieLeftMs ?? 0, 0),
  };
}

export function compare(
  program: Program,
  originals: readonly Entry[],
  replacements: readonly Entry[],
): Comparison {
  let [equal, since] = [0, [] as Step[]];
  let sessionDifference: string | undefined;
  let cookieDifference: string | undefined;
  for (const [index, { step, exchange: replaced, cookieLeftMs = 1 }] of replacements.entries()) {
    const { exchange: original, cookieLeftMs: originalLeftMs = 1 } = originals[index] ?? {};
    if (cookieLeftMs > 0 !== originalLeftMs > 0) sessionDifference ??= cookieDifference;
    if (original === undefined || replaced === undefined) {
      since.push(step);
      continue;
    }
    for (const [name, { applies, isCookieOnly }] of Object.entries(DIFFERENCES)) {
      if (!applies({ program, original, replaced, since })) continue;
      if (isCookieOnly) cookieDifference = name;
      else sessionDifference = name;
    }
    const [expected, actual] = [outcomeOf(originals, index), outcomeOf(replacements, index)];
    const field = Object.keys(expected).find(
      (name) => !isDeepStrictEqual(expected[name], actual[name]),
    );
    if (field === undefined && cookieLeftMs === originalLeftMs) cookieDifference = undefined;
    if (field !== undefined && (field !== "cookie lifetime" || cookieDifference === undefined)) {
      if (sessionDifference !== undefined) return { equal, allowed: sessionDifference };
      const detail = `at entry ${index}, ${JSON.stringify(expected[field])} became ${JSON.stringify(actual[field])}`;
      return { equal, violation: [`differs from express-session in ${field}`, detail] };
    }
    [equal, since] = [equal + 1, []];
  }
  return { equal };
}
