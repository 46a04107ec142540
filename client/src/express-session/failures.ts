import { errorClassOf, SessionAuthorityError } from "../base/errors.ts";
import { InvalidArgumentError } from "../base/invalid-argument.ts";
import type { Reporter } from "../base/reporter.ts";
import type { SessionClient } from "../session-client.ts";
import { TARGET } from "../validation/validation-counters.ts";
import { SessionRefusal } from "../web/refusal.ts";
import { TRANSIENT_REASONS } from "../web/visit-state.ts";
import { StoreError } from "./session-directory.ts";

/** The messages of the adapter's own plain errors and of `JSON.stringify`, which quote no data. */
const SAFE_MESSAGE =
  /^(?:Cannot (?:save a|log the user|determine the|set the session)|Converting circular|Do not know how) .*/;

/** False for an outage or an overload. */
export function isPermanent(error: unknown): boolean {
  if (error instanceof SessionAuthorityError) return !TRANSIENT_REASONS.has(error.reason);
  return !(error instanceof SessionRefusal && error.status === 503);
}

/** Describes an error for the log. The message of an old store's error could contain a session id. */
export function causeOf(error: unknown): string {
  if (error instanceof SessionRefusal) return error.code;
  if (error instanceof SessionAuthorityError)
    return isPermanent(error) ? `${error.reason}: ${error.message}` : error.reason;
  if (error instanceof StoreError || error instanceof InvalidArgumentError) return error.message;
  return SAFE_MESSAGE.exec(error instanceof Error ? error.message : "")?.[0] ?? errorClassOf(error);
}

/** Names the target and the reason if an error means that the authority could not be reached. */
export function outageOf(error: unknown, sessions: object): string | undefined {
  const cause = error instanceof SessionRefusal ? error.cause : undefined;
  const failure = cause instanceof SessionAuthorityError ? cause : undefined;
  const reason = failure?.reason ?? cause;
  if (reason !== "unreachable" && reason !== "timeout") return undefined;
  // A partial fake of the client may have no `status`.
  const status = (sessions as Partial<SessionClient>).status?.();
  const { [TARGET]: target = "its target" } = (status ?? {}) as { [TARGET]?: string };
  // A validation has no `connectionFailure`, but Sync requests go to the same target.
  const { lastFailure: last, syncAgeMs = Infinity } = status ?? {};
  const detail =
    failure?.connectionFailure ?? (last && last.ageMs < syncAgeMs ? last.cause : reason);
  return `the authority at ${target} is unavailable (${detail})`;
}

/** Warns of an outage, and adds it to the error's stack. The error's message is for the end user. */
export function explainOutage(error: unknown, sessions: object, reporter: Reporter): void {
  const outage = outageOf(error, sessions);
  if (outage === undefined || !(error instanceof Error)) return;
  if (error.stack?.includes("\nCaused by: ") === false) error.stack += `\nCaused by: ${outage}`;
  reporter.warn("could not load or save a session", outage);
}
