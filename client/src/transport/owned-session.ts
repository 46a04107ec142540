import type { Clock } from "../base/clock.js";
import { SessionAuthorityError, toSessionAuthorityError } from "../base/errors.js";
import type { Session } from "../base/session.js";
import { withAppliedUnknown } from "./retry.js";
import type { CallOptions, GetCall, RevokeReply } from "./transport.js";

/**
 * Which request field carries the session id. An older authority without owner checks does not know
 * the `owned` field, so it sees no session id and rejects the call instead of skipping the check.
 */
export type SessionIdField = "owned" | "plain";

/** The steps of a mutation that is restricted to a session's owner. */
interface OwnedChange<Reply> {
  readonly session: GetCall;
  readonly change: (idField: SessionIdField, options: CallOptions) => Promise<Reply>;
  readonly read: (options: CallOptions) => Promise<Session>;
  /** Produces the result for a session that does not exist or belongs to another owner. */
  readonly notFound: () => Reply;
}

/** The result of revoking a session that does not exist or belongs to another owner. */
export const NOTHING_FOUND: RevokeReply = {
  found: false,
  alreadyRevoked: false,
  revision: undefined,
  achieved: "committed",
  effectiveWithinMs: 0,
};

/** The fields that an older authority without owner checks reports as missing. */
const LEGACY_MISSING_FIELDS: ReadonlySet<string | undefined> = new Set(["target", "session_id"]);

/**
 * Changes a session by its public id only if it has the expected owner, with any version of the
 * authority. An older authority without owner checks rejects the first attempt, and the SDK then
 * reads the session and compares the owner itself. There is no race, because a session's tenant and
 * subject never change.
 */
export async function changeIfOwner<Reply>(
  clock: Clock,
  options: CallOptions,
  { session, change, read, notFound }: OwnedChange<Reply>,
): Promise<Reply> {
  const endsAtMs = clock.monotonicMs() + options.deadlineMs;
  function remaining(): CallOptions {
    return { ...options, deadlineMs: endsAtMs - clock.monotonicMs() };
  }
  let mayHaveApplied: boolean;
  try {
    return await change("owned", options);
  } catch (thrown) {
    const refusal = toSessionAuthorityError(thrown);
    if (!isFromOlderAuthority(refusal)) throw thrown;
    // An earlier attempt may have been applied by a newer authority instance.
    mayHaveApplied = refusal.applied === "unknown";
  }
  try {
    return await changeAfterOwnerCheck();
  } catch (thrown) {
    throw withAppliedUnknown(toSessionAuthorityError(thrown), mayHaveApplied);
  }

  async function changeAfterOwnerCheck(): Promise<Reply> {
    try {
      if (!hasExpectedOwner(await read(remaining()), session)) return notFound();
    } catch (thrown) {
      if (toSessionAuthorityError(thrown).reason !== "session-not-found") throw thrown;
      return notFound();
    }
    return await change("plain", remaining());
  }
}

/** True if a session belongs to the call's tenant and, if the call names one, to its subject. */
export function hasExpectedOwner(session: Session, { tenantId, subject }: GetCall): boolean {
  return session.tenantId === tenantId && (subject === undefined || session.subject === subject);
}

/** Creates the same `session-not-found` error that the authority would return. */
export function sessionNotFound(sessionId: string): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "session-not-found",
    applied: "no",
    message:
      "Session not found: it does not exist, belongs to another tenant or subject, or has been deleted",
    metadata: new Map([["session_id", sessionId]]),
  });
}

function isFromOlderAuthority({ reason, metadata }: SessionAuthorityError): boolean {
  return reason === "invalid-field" && LEGACY_MISSING_FIELDS.has(metadata.get("field"));
}
