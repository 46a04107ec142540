// The allowed differences from express-session. The manual describes each of them, most in
// docs/reference/express-session.md.

import { isDeepStrictEqual } from "node:util";

import type { CookieEffect, Field } from "./compare.ts";
import type { Exchange } from "./exchange.ts";
import type { Found } from "./follower.ts";
import { tokenIn } from "./jar.ts";
import type { Options, Program, Step } from "./program.ts";

/** One request, on express-session and on the replacement. */
interface Pair {
  readonly program: Program;
  readonly original: Exchange;
  readonly replaced: Exchange;
  /** The stored session that it found on each side. */
  readonly found: Readonly<Record<"original" | "replaced", Found | undefined>>;
  /** Whether express-session has a session for the browser after the request. */
  readonly isStored: boolean;
  /** The other steps since the last request that showed the browser's session. */
  readonly since: readonly Step[];
  /** The replacement's previous requests. */
  readonly earlier: readonly Exchange[];
}

interface Difference {
  readonly applies: (pair: Pair) => boolean;
  /** The fields of that request which may differ. */
  readonly request?: readonly Field[];
  /** If the cookie's lifetime may differ, the effects that the replacement may have. Default: all. */
  readonly cookie?: readonly CookieEffect[];
  /** The fields that may differ up to the next request that shows the browser's session. */
  readonly next?: readonly Extract<Field, `stored ${string}`>[];
}

const RESPONSE = ["status", "body", "headers"] as const;

/** The value of the `login` option that can lead to each outcome. */
const LIMITS: Readonly<Record<string, Options["login"]>> = {
  "binding-mismatch": "bound",
  "expired-absolute": "deadline",
  "expired-idle": "idle",
};

export const DIFFERENCES: Readonly<Record<string, Difference>> = {
  // The next request shows whether the session has ended on both sides.
  "the cookie of an ended session is cleared, and never renewed": {
    request: ["cookie lifetime"],
    cookie: ["cleared", "unchanged"],
    applies: ({ isStored }) => !isStored,
  },
  "a new token renews the cookie": {
    request: ["cookie lifetime"],
    cookie: ["renewed"],
    applies: ({ replaced, found }) =>
      found.replaced !== undefined &&
      found.replaced.id === replaced.last?.sessionID &&
      ![undefined, replaced.token].includes(tokenIn(replaced.reply?.cookies ?? [])),
  },
  "removing maxAge makes the cookie end with the browser at once": {
    request: ["cookie lifetime"],
    cookie: ["renewed"],
    applies: ({ original: { first, last } }) =>
      typeof first?.maxAge === "number" && last?.maxAge === null,
  },
  "a copy of req.session.cookie keeps the cookie's lifetime": {
    request: ["cookie lifetime"],
    cookie: ["renewed"],
    applies: ({ replaced }) => replaced.copiesCookie,
  },
  "a copy of req.session.cookie keeps SameSite": {
    request: ["cookie lifetime"],
    next: ["stored session"],
    applies: ({ replaced }) =>
      replaced.copiesCookie && replaced.step.context === "cross-site-image",
  },
  "store.destroy fails for an id without a live session": {
    request: [...RESPONSE, "results", "final data", "cookie lifetime"],
    next: ["stored session"],
    applies: ({ replaced }) =>
      String(replaced.failure).includes("Cannot be sure") &&
      (replaced.first?.session === undefined || replaced.performed.length > 1),
  },
  "a saved session gets its cookie even if the handler then unsets req.session": {
    request: ["cookie lifetime"],
    cookie: ["renewed"],
    next: ["stored session"],
    applies: ({ replaced }) =>
      replaced.did("unset") && replaced.did("login", "save") && replaced.options.unset === "keep",
  },
  "save sets the cookie of a new session even if it has no data": {
    request: ["cookie lifetime"],
    cookie: ["renewed"],
    next: ["stored session"],
    applies: ({ original, replaced }) =>
      replaced.did("save") &&
      replaced.first?.session === undefined &&
      !original.options.saveUninitialized &&
      Object.keys(original.last?.data ?? {}).length === 0,
  },
  "a save of a new session replaces a withheld cookie, so ending that session clears it": {
    request: ["cookie lifetime"],
    cookie: ["cleared"],
    applies: ({ replaced }) =>
      replaced.first?.session === undefined &&
      ["save", "login"].includes(replaced.performed[0]?.do ?? "") &&
      (replaced.did("regenerate", "copy", "destroy") ||
        (replaced.did("unset") && replaced.options.unset === "destroy")),
  },
  "a lifetime of zero does not delete a cookie that the request lacked": {
    request: ["cookie lifetime"],
    next: ["stored session"],
    applies: ({ replaced: { first, last } }) => first?.session === undefined && last?.maxAge === 0,
  },
  "store.get returns null if the old store reports ENOENT": {
    request: [...RESPONSE, "results", "final data", "cookie lifetime"],
    next: ["stored session", "stored data", "stored maxAge"],
    applies: ({ original }) => String(original.failure).includes("no such file"),
  },
  "a change after res.end is saved if the response is still held": {
    request: ["cookie lifetime"],
    cookie: ["renewed"],
    next: ["stored data"],
    applies: ({ replaced: { step } }) =>
      step.afterwards === "write" &&
      (step.respond === "write-head" ||
        step.operations.some((each) => "waits" in each && !each.waits)),
  },
  "a change of maxAge alone is saved": {
    request: ["cookie lifetime"],
    cookie: ["renewed"],
    next: ["stored maxAge"],
    applies: ({ original }) => changesOnlyMaxAge(original),
  },
  "a change of maxAge alone saves a new session, or with zero ends a stored one": {
    next: ["stored session"],
    applies: ({ original, found }) =>
      changesOnlyMaxAge(original) && (found.replaced === undefined || original.last?.maxAge === 0),
  },
  "the cookie is Secure and SameSite by default": {
    request: ["stored session"],
    applies: ({ program, replaced, found }) =>
      program.oldStore !== "none" && isWithheld(replaced) && found.replaced === undefined,
  },
  "a request that cannot set the new cookie does not replace a moved session": {
    request: ["cookie lifetime"],
    cookie: ["unchanged"],
    next: ["stored session"],
    applies: ({ program, original, replaced }) =>
      program.oldStore !== "none" && isWithheld(replaced) && setsCookie(original),
  },
  "a login or logout ends a moved session even if the browser has withheld its cookie": {
    request: ["cookie lifetime"],
    next: ["stored session"],
    applies: ({ program, replaced }) =>
      program.oldStore !== "none" &&
      isWithheld(replaced) &&
      (replaced.did("destroy", "login", "logout") ||
        (replaced.did("unset") && replaced.options.unset === "destroy")),
  },
  "a request with the cookie of a replaced session cannot save for ten seconds": {
    request: [...RESPONSE, "results", "final data", "cookie lifetime"],
    next: ["stored session"],
    applies: (pair) =>
      outcomeOf(pair.replaced) === "rotated" &&
      pair.replaced.isRefused &&
      replacedForMs(pair) <= 10_000,
  },
  "saveUninitialized does not apply if the browser may have another cookie": {
    request: ["cookie lifetime"],
    cookie: ["unchanged"],
    next: ["stored session"],
    applies: ({ replaced, found }) =>
      replaced.options.saveUninitialized &&
      found.replaced === undefined &&
      (replaced.step.context.startsWith("cross-site") ||
        ["binding-mismatch", "rotated"].includes(outcomeOf(replaced))),
  },
  "a socket finds its session only after an HTTP request has moved it": {
    request: ["stored session"],
    applies: ({ program, replaced: { step, token }, found }) =>
      program.oldStore !== "none" &&
      step.transport !== "http" &&
      token === undefined &&
      found.replaced === undefined,
  },
  "the limits that the login option sets are enforced": {
    request: ["stored session"],
    applies: ({ replaced, found, earlier }) =>
      found.replaced === undefined &&
      earlier.some(
        (each) =>
          each.options.login === LIMITS[outcomeOf(replaced)] &&
          each.did("login", "assign-user", "copy"),
      ),
  },
  "a request that fails the device binding can still end its session": {
    request: ["cookie lifetime"],
    next: ["stored session"],
    applies: ({ replaced }) =>
      outcomeOf(replaced) === "binding-mismatch" &&
      replaced.did("destroy", "unset", "regenerate", "copy", "logout", "login"),
  },
  "adding the subject option ends the sessions that have a user": {
    request: ["stored session"],
    applies: ({ program, replaced, found, earlier }) =>
      program.userKey === "account" &&
      !program.options.hasSubject &&
      replaced.options.hasSubject &&
      // The old record of a moved session keeps a user that a handler has removed.
      ("account" in (found.original?.data ?? {}) ||
        (program.oldStore !== "none" && earlier.some((each) => each.did("delete-user")))) &&
      found.replaced === undefined,
  },
  "revokeSubject does not reach anonymous sessions": {
    request: ["stored session"],
    applies: (pair) => escapes(pair, "revoke-subject") && pair.found.original === undefined,
  },
  "a refused move sets the old cookie to an empty session": {
    request: ["cookie lifetime"],
    cookie: ["renewed"],
    applies: ({ replaced }) => String(replaced.reply?.cookies).includes("=s%3Acc-"),
  },
  "updateSubject ends a session that has not moved, unless it has the values": {
    request: ["stored session"],
    applies: ({ program, replaced, found, since }) =>
      program.oldStore !== "none" &&
      since.some((step) => step.do === "update-subject") &&
      replaced.token === undefined &&
      found.replaced === undefined,
  },
  "updateSubject does not reach anonymous sessions": {
    request: ["stored data"],
    applies: (pair) =>
      escapes(pair, "update-subject") &&
      isDeepStrictEqual(
        { ...pair.found.original?.data, profile: undefined },
        { ...pair.found.replaced?.data, profile: undefined },
      ),
  },
  "a request cannot save a session that has ended": {
    request: [...RESPONSE, "results", "final data", "cookie lifetime"],
    next: ["stored session"],
    applies: ({ replaced }) => replaced.did("store-destroy") && replaced.isRefused,
  },
  "an unchanged session is not saved again after it has ended": {
    request: ["cookie lifetime"],
    next: ["stored session"],
    applies: ({ replaced }) => replaced.did("store-destroy") && replaced.did("save", "login"),
  },
  "a new session is not saved after its reload has failed": {
    request: ["cookie lifetime"],
    cookie: ["cleared", "unchanged"],
    next: ["stored session"],
    applies: ({ original, replaced, found }) =>
      failsToReload(original) &&
      failsToReload(replaced) &&
      found.replaced?.id !== replaced.last?.sessionID,
  },
};

function outcomeOf({ first }: Exchange): string {
  return first?.validation?.kind === "invalid" ? first.validation.outcome : "";
}

function failsToReload({ failure, performed, results }: Exchange): boolean {
  return failure !== undefined && performed[results.length]?.do === "reload";
}

/** The time since the request's instance first saw that its cookie was replaced. */
function replacedForMs({ replaced, earlier }: Pair): number {
  const first = earlier.find(
    (each) =>
      outcomeOf(each) === "rotated" &&
      (each.token ?? each.headers.cookie) === (replaced.token ?? replaced.headers.cookie) &&
      each.step.instance === replaced.step.instance &&
      // Each deployment starts new instances, and has its own object.
      each.options === replaced.options,
  );
  return replaced.sentAtMs - (first ?? replaced).sentAtMs;
}

function isWithheld({ step, token }: Exchange): boolean {
  return step.context !== "same-origin" && token === undefined;
}

function setsCookie({ reply }: Exchange): boolean {
  return String(reply?.cookies).includes("=s%3A");
}

function changesOnlyMaxAge({ first, last }: Exchange): boolean {
  return (
    first?.maxAge !== last?.maxAge && JSON.stringify(first?.data) === JSON.stringify(last?.data)
  );
}

/** True if the operator has made a call that cannot have reached the request's session. */
function escapes({ replaced, since }: Pair, call: Step["do"]): boolean {
  return since.some((step) => step.do === call) && replaced.first?.session?.subject === "";
}
