// The allowed differences from express-session. docs/sdk/express-session.md lists each of them.

import { isDeepStrictEqual } from "node:util";

import type { Field } from "./compare.js";
import type { Exchange } from "./exchange.js";
import type { Found } from "./follower.js";
import { tokenIn } from "./jar.js";
import type { Program, Step } from "./program.js";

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
}

interface Difference {
  readonly applies: (pair: Pair) => boolean;
  /** The fields of that request which may differ. */
  readonly request?: readonly Field[];
  /** The fields that may differ up to the next request that shows the browser's session. */
  readonly next?: readonly Extract<Field, `stored ${string}`>[];
}

const RESPONSE = ["status", "body", "headers"] as const;

export const DIFFERENCES: Readonly<Record<string, Difference>> = {
  // The next request shows whether the session has ended on both sides.
  "the cookie of an ended session is cleared, and never renewed": {
    request: ["cookie lifetime"],
    applies: ({ isStored }) => !isStored,
  },
  "a new token renews the cookie": {
    request: ["cookie lifetime"],
    applies: ({ replaced, found }) =>
      found.replaced !== undefined &&
      found.replaced.id === replaced.last?.sessionID &&
      ![undefined, replaced.token].includes(tokenIn(replaced.reply?.cookies ?? [])),
  },
  "a change that is saved and then undone or reloaded renews the cookie": {
    request: ["cookie lifetime"],
    applies: ({ replaced }) => replaced.did("save") && replaced.performed.length > 1,
  },
  "removing maxAge makes the cookie end with the browser at once": {
    request: ["cookie lifetime"],
    applies: ({ original: { first, last } }) =>
      typeof first?.maxAge === "number" && last?.maxAge === null,
  },
  "a copy of req.session.cookie keeps the cookie's lifetime": {
    request: ["cookie lifetime"],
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
    next: ["stored session"],
    applies: ({ replaced }) =>
      replaced.did("unset") && replaced.did("login", "save") && replaced.options.unset === "keep",
  },
  "save sets the cookie of a new session even if it has no data": {
    request: ["cookie lifetime"],
    next: ["stored session"],
    applies: ({ original, replaced }) =>
      replaced.did("save") &&
      replaced.first?.session === undefined &&
      !original.options.saveUninitialized &&
      Object.keys(original.last?.data ?? {}).length === 0,
  },
  "a lifetime of zero does not delete a cookie that the request lacked": {
    request: ["cookie lifetime"],
    next: ["stored session"],
    applies: ({ replaced: { first, last } }) => first?.session === undefined && last?.maxAge === 0,
  },
  "store.get returns null if the old store reports ENOENT": {
    request: [...RESPONSE, "results", "final data", "cookie lifetime"],
    next: ["stored session"],
    applies: ({ original }) => String(original.failure).includes("no such file"),
  },
  "a change after res.end is saved if the response is still held": {
    request: ["cookie lifetime"],
    next: ["stored data"],
    applies: ({ replaced: { step } }) =>
      step.afterwards === "write" &&
      (step.respond === "write-head" ||
        step.operations.some((each) => "waits" in each && !each.waits)),
  },
  "a change of maxAge alone is saved": {
    request: ["cookie lifetime"],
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
    next: ["stored session"],
    applies: ({ program, original, replaced }) =>
      program.oldStore !== "none" && isWithheld(replaced) && setsCookie(original),
  },
  "a login or destroy ends a moved session even if the browser has withheld its cookie": {
    request: ["cookie lifetime"],
    next: ["stored session"],
    applies: ({ program, replaced }) =>
      program.oldStore !== "none" &&
      isWithheld(replaced) &&
      (replaced.did("destroy", "login") ||
        (replaced.did("unset") && replaced.options.unset === "destroy")),
  },
  "a request with the cookie of a replaced session cannot save for ten seconds": {
    request: [...RESPONSE, "results", "final data", "cookie lifetime"],
    next: ["stored session"],
    applies: ({ replaced }) => outcomeOf(replaced) === "rotated" && isRefused(replaced),
  },
  "saveUninitialized does not apply if the browser may have another cookie": {
    request: ["cookie lifetime"],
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
    applies: ({ program, replaced, found }) =>
      found.replaced === undefined &&
      (["binding-mismatch", "expired-absolute"].includes(outcomeOf(replaced)) ||
        (outcomeOf(replaced) === "expired-idle" &&
          [program, ...program.steps].some(
            (each) => "options" in each && each.options.login === "idle",
          ))),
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
    applies: ({ program, replaced, found }) =>
      program.userKey === "account" &&
      !program.options.hasSubject &&
      replaced.options.hasSubject &&
      "account" in (found.original?.data ?? {}) &&
      found.replaced === undefined,
  },
  "revokeSubject does not reach anonymous sessions, or those that have not moved": {
    request: ["stored session"],
    applies: (pair) => escapes(pair, "revoke-subject") && pair.found.original === undefined,
  },
  "updateSubject does not reach anonymous sessions, or those that have not moved": {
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
    applies: ({ replaced }) => replaced.did("store-destroy") && isRefused(replaced),
  },
  "an unchanged session is not saved again after it has ended": {
    request: ["cookie lifetime"],
    next: ["stored session"],
    applies: ({ replaced }) => replaced.did("store-destroy") && replaced.did("save", "login"),
  },
  "nothing is saved after a failed operation": {
    request: ["cookie lifetime"],
    next: ["stored session", "stored data", "stored maxAge"],
    applies: ({ original, replaced }) =>
      original.failure !== undefined && replaced.failure !== undefined,
  },
};

function outcomeOf({ first }: Exchange): string {
  return first?.validation?.kind === "invalid" ? first.validation.outcome : "";
}

function isRefused({ failure }: Exchange): boolean {
  return (failure as { status?: number } | undefined)?.status === 401;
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
  const session = replaced.first?.session;
  const hasJustMoved = session !== undefined && replaced.token === undefined;
  return since.some((step) => step.do === call) && (session?.subject === "" || hasJustMoved);
}
