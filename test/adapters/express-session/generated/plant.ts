// Measures the comparison itself: it must notice one wrong value in any request of a program.

import { compare, type Field, lifetimeAfter, lifetimesOf, type Runs } from "./compare.ts";
import type { Exchange } from "./exchange.ts";
import type { Entry } from "./run.ts";

type Request = Entry & { readonly exchange: Exchange };

export interface Planted {
  readonly field: Field;
  /** The reason why the comparison has not failed, which is usually a rule. */
  readonly missedBy: string | undefined;
}

function altered(entry: Request, changes: object): Entry {
  return { ...entry, exchange: Object.assign(Object.create(entry.exchange) as Exchange, changes) };
}

function withReply(entry: Request, changes: object): Entry {
  return altered(entry, { reply: { ...entry.exchange.reply, ...changes } });
}

/** Clears, leaves or renews the cookie, as neither side did. No rule allows any other lifetime. */
function withLifetime(entry: Request, { originals, replacements }: Runs, index: number) {
  const right = [entry, originals[index]].map(lifetimeAfter);
  const plausible = Object.values(lifetimesOf(entry.exchange, replacements[index - 1])).flat();
  const wrong = [...new Set(plausible)].filter((ms) => !right.includes(ms));
  const cookieLeftMs = wrong[index % wrong.length];
  return cookieLeftMs === undefined ? undefined : { ...entry, cookieLeftMs };
}

/** Each makes one field wrong. It returns undefined if the request has no such value. */
const PLANTS: Record<Field, (entry: Request, runs: Runs, index: number) => Entry | undefined> = {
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
  "cookie lifetime": withLifetime,
};

/**
 * Plants each wrong value in each request, one at a time, including the requests to which a rule
 * applies. A value counts as found if the comparison fails in that field of that request.
 */
export function* plant(runs: Runs): Generator<Planted> {
  for (const [index, entry] of runs.replacements.entries()) {
    const { exchange } = entry;
    // Before the move, both runs use express-session.
    if (exchange?.first?.validation === undefined) continue;
    for (const field of Object.keys(PLANTS) as Field[]) {
      const wrong = PLANTS[field]({ ...entry, exchange }, runs, index);
      if (wrong === undefined) continue;
      const mismatch = compare({
        ...runs,
        replacements: runs.replacements.with(index, wrong),
      }).find((each) => each.index === index && each.field === field);
      yield { field, missedBy: mismatch ? mismatch.rule : "the stored sessions already differ" };
    }
  }
}
