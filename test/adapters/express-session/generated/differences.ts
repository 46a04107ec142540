// The allowed differences from express-session. docs/sdk/express-session.md lists each of them.

import type { Exchange } from "./exchange.js";
import { tokenIn } from "./jar.js";
import type { Program, Step } from "./program.js";

/** One request, on express-session and on the replacement. */
interface Pair {
  readonly program: Program;
  readonly original: Exchange;
  readonly replaced: Exchange;
  /** The steps since the previous request. */
  readonly since: readonly Step[];
}

interface Difference {
  readonly applies: (pair: Pair) => boolean;
  /**
   * True if only the time at which the cookie expires may differ. Otherwise the two sessions may
   * differ from then on, and the comparison ends at the first response that shows it.
   */
  readonly isCookieOnly?: true;
}

export const DIFFERENCES: Readonly<Record<string, Difference>> = {
  "a new token renews the cookie": {
    isCookieOnly: true,
    applies: ({ replaced }) =>
      ![undefined, replaced.token].includes(tokenIn(replaced.reply?.cookies ?? [])),
  },
  "a change that is saved and then undone or reloaded renews the cookie": {
    isCookieOnly: true,
    applies: ({ replaced }) => replaced.did("save") && replaced.performed.length > 1,
  },
  "the cookie of an ended session is not renewed": {
    isCookieOnly: true,
    applies: ({ replaced }) => replaced.did("store-destroy") && replaced.options.rolling,
  },
  "removing maxAge makes the cookie end with the browser at once": {
    isCookieOnly: true,
    applies: ({ original: { first, last } }) =>
      typeof first?.maxAge === "number" && last?.maxAge === null,
  },
  "store.destroy fails for an id without a live session": {
    applies: ({ replaced }) =>
      String(replaced.failure).includes("Cannot be sure") &&
      (replaced.first?.session === undefined || replaced.performed.length > 1),
  },
  "a saved session gets its cookie even if the handler then unsets req.session": {
    applies: ({ replaced }) =>
      replaced.did("unset") && replaced.did("login", "save") && replaced.options.unset === "keep",
  },
  "save sets the cookie of a new session even if it has no data": {
    applies: ({ original, replaced }) =>
      replaced.did("save") &&
      replaced.first?.session === undefined &&
      !original.options.saveUninitialized &&
      Object.keys(original.last?.data ?? {}).length === 0,
  },
  "a lifetime of zero does not delete a cookie that the request lacked": {
    applies: ({ replaced: { first, last } }) => first?.session === undefined && last?.maxAge === 0,
  },
  "store.get returns null if the old store reports ENOENT": {
    applies: ({ program, replaced }) => program.oldStore === "enoent" && replaced.did("store-get"),
  },
  "a change after res.end is saved if the response is still held": {
    applies: ({ replaced: { step } }) =>
      step.afterwards === "write" &&
      (step.respond === "write-head" ||
        step.operations.some((each) => "waits" in each && !each.waits)),
  },
  "a change of maxAge alone is saved": {
    applies: ({ original: { first, last } }) =>
      first?.maxAge !== last?.maxAge && JSON.stringify(first?.data) === JSON.stringify(last?.data),
  },
  "the cookie is Secure and SameSite by default": {
    applies: ({ program, replaced }) =>
      program.oldStore !== "none" && replaced.step.context !== "same-origin",
  },
  "saveUninitialized does not apply if the browser may have withheld its cookie": {
    applies: ({ replaced: { options, step, token } }) =>
      options.saveUninitialized && token === undefined && step.context.startsWith("cross-site"),
  },
  "the limits that the login option sets are enforced": {
    applies: ({ program, replaced }) =>
      ["binding-mismatch", "expired-absolute"].includes(outcomeOf(replaced)) ||
      (outcomeOf(replaced) === "expired-idle" &&
        [program, ...program.steps].some(
          (each) => "options" in each && each.options.login === "idle",
        )),
  },
  "adding the subject option ends the sessions that have a user": {
    applies: ({ program, original, replaced }) =>
      program.userKey === "account" &&
      !program.options.hasSubject &&
      replaced.options.hasSubject &&
      original.first?.user !== undefined &&
      replaced.first?.user === undefined,
  },
  "revokeSubject does not reach anonymous sessions, or those that have not moved": {
    applies: ({ program, since, replaced }) =>
      since.some((step) => step.do === "revoke-subject") &&
      ((program.userKey === "account" && !program.options.hasSubject) ||
        (program.oldStore !== "none" && replaced.token === undefined)),
  },
  "a request cannot save a session that has ended": {
    applies: ({ replaced }) =>
      // express-session saves a regenerated session again, even if it is unchanged.
      replaced.did("store-destroy") &&
      (replaced.reply?.status === 401 || replaced.did("save") || replaced.did("login")),
  },
  "nothing is saved after a failed operation": {
    applies: ({ original, replaced }) =>
      original.failure !== undefined && replaced.failure !== undefined,
  },
  "a session stays alive while it is used, even if the old store has no touch": {
    applies: ({ program, original, replaced }) =>
      ["no-touch", "disable-touch"].includes(program.oldStore) &&
      original.first?.sessionID !== undefined &&
      Object.keys(original.first.data ?? {}).length === 0 &&
      replaced.first?.session !== undefined,
  },
};

function outcomeOf({ first }: Exchange): string {
  return first?.validation?.kind === "invalid" ? first.validation.outcome : "";
}
