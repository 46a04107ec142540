import type { Validation } from "../validation/validation.ts";

/**
 * How soon after its validation a response must be sent to clear a cookie that no handler asked to
 * clear. A slower response could arrive after a login, and delete that login's cookie.
 */
const CLEAR_WINDOW_MS = 250;

/** The results that no later request with the same token can improve. */
const FINAL_OUTCOMES: ReadonlySet<string> = new Set([
  "revoked",
  "expired-idle",
  "expired-absolute",
  "not-found",
  "malformed",
]);

/** Everything that decides the session cookie, as of the moment when the headers are sent. */
export interface CookieInputs {
  /** The last thing that the request did to its session. */
  readonly intent: "none" | "renew" | "issue" | "logout";
  /** The latest result for the token that would be set, or undefined if there is none. */
  readonly latest: Validation | undefined;
  /** Whether that token belongs to an anonymous session. */
  readonly isAnonymous: boolean;
  /** Whether the browser is known to have a session whose cookie this request did not carry. */
  readonly hasHiddenSession: boolean;
  /** The result for the cookie that the request carried, if it was not valid on arrival. */
  readonly presented: Validation | undefined;
  /** Whether the request was refused because of that cookie. */
  readonly wasRefused: boolean;
  /** The time since `presented` was determined. */
  readonly elapsedMs: number;
}

/**
 * Decides what a response does to the session cookie. Responses reach a browser in any order, so it
 * keeps the cookie whenever the browser may hold a newer one.
 */
export function decideCookie(inputs: CookieInputs): "set" | "clear" | "keep" {
  const { intent, latest, isAnonymous, hasHiddenSession } = inputs;
  const isCurrent = latest?.kind === "valid" && !latest.superseded;
  switch (intent) {
    case "logout":
      return "clear";
    case "renew":
      // The browser already has this token or a newer one, so a doubt is enough to keep it.
      return isCurrent ? "set" : "keep";
    case "issue": {
      // The browser has no other way to get this token, so a doubt is not enough.
      const isOutdated = !isCurrent && (latest?.kind === "valid" || latest?.kind === "invalid");
      return isOutdated || (isAnonymous && hasHiddenSession) ? "keep" : "set";
    }
    case "none":
      return isDisposable(inputs) ? "clear" : "keep";
  }
}

function isDisposable({ presented, wasRefused, elapsedMs }: CookieInputs): boolean {
  if (presented?.kind !== "invalid" || !FINAL_OUTCOMES.has(presented.outcome)) return false;
  // An unknown token goes even without a refusal. Otherwise every request, even for an image, would
  // count against the authority's rate limit for unknown tokens.
  return elapsedMs <= CLEAR_WINDOW_MS && (wasRefused || presented.outcome === "not-found");
}
