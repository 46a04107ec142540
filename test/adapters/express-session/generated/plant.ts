// Measures the comparison itself: it must notice one wrong value in any request of a program.

import { compare, type Field, type Runs } from "./compare.js";
import type { Exchange } from "./exchange.js";
import type { Entry } from "./run.js";

type Request = Entry & { readonly exchange: Exchange };

function altered(entry: Request, changes: object): Entry {
  return { ...entry, exchange: Object.assign(Object.create(entry.exchange) as Exchange, changes) };
}

function withReply(entry: Request, changes: object): Entry {
  return altered(entry, { reply: { ...entry.exchange.reply, ...changes } });
}

/** Each makes one field wrong. It returns undefined if the request has no such value. */
const PLANTS: Record<Field, (entry: Request) => Entry | undefined> = {
  "stored session": (entry) => ({
    ...entry,
    found: entry.found ? undefined : { id: "wrong", data: {}, maxAge: null },
  }),
  "stored data": ({ found, ...entry }) =>
    found && { ...entry, found: { ...found, data: { ...found.data, wrong: 1 } } },
  "stored maxAge": ({ found, ...entry }) => found && { ...entry, found: { ...found, maxAge: 1 } },
  "first data": (entry) =>
    altered(entry, { first: { ...entry.exchange.first, data: { wrong: 1 } } }),
  results: (entry) => altered(entry, { results: [...entry.exchange.results, "wrong"] }),
  "final data": (entry) => altered(entry, { last: { ...entry.exchange.last, data: { wrong: 1 } } }),
  status: (entry) => withReply(entry, { status: 418 }),
  body: (entry) => withReply(entry, { body: "wrong" }),
  headers: (entry) => withReply(entry, { headers: { location: "/wrong" } }),
  "cookie lifetime": (entry) =>
    (entry.cookieLeftMs ?? 0) > 0 ? { ...entry, cookieLeftMs: 1 } : undefined,
};

/**
 * Plants each wrong value in each request, one at a time, including the requests to which a rule
 * applies. A value counts as found if the comparison fails in that field of that request.
 */
export function* plant(runs: Runs): Generator<{ field: Field; isFound: boolean }> {
  for (const [index, entry] of runs.replacements.entries()) {
    const { exchange } = entry;
    // Before the move, both runs use express-session.
    if (exchange?.first?.validation === undefined) continue;
    for (const field of Object.keys(PLANTS) as Field[]) {
      const wrong = PLANTS[field]({ ...entry, exchange });
      if (wrong === undefined) continue;
      const isFound = compare({ ...runs, replacements: runs.replacements.with(index, wrong) }).some(
        (each) => each.index === index && each.field === field && each.rule === undefined,
      );
      yield { field, isFound };
    }
  }
}
