import type { Clock } from "../base/clock.js";
import { SessionAuthorityError, toSessionAuthorityError } from "../base/errors.js";
import type { Session } from "../base/session.js";
import { asKnown } from "./retry.js";
import type { CallOptions, GetCall, RevokeReply } from "./transport.js";

/**
 * The fields in which a change names its session. An authority that compares no owners does not
 * know the field of an `owned` one: it finds no session named, and refuses the call.
 */
export type Naming = "owned" | "plain";

/** The steps of a change that is kept to the owner of a session. */
interface OwnedChange<Reply> {
  readonly session: GetCall;
  readonly change: (naming: Naming, options: CallOptions) => Promise<Reply>;
  readonly read: (options: CallOptions) => Promise<Session>;
  /** Answers for a session that is not there, or another owner's. */
  readonly notFound: () => Reply;
}

/** The answer to a revocation where there is no such session, or it is another owner's. */
export const NOTHING_FOUND: RevokeReply = {
  found: false,
  alreadyRevoked: false,
  revision: undefined,
  achieved: "committed",
  effectiveWithinMs: 0,
};

/** The fields that an authority which compares no owners finds missing. */
const MISSING_BEFORE: ReadonlySet<string | undefined> = new Set(["target", "session_id"]);

/**
 * Changes a session that is named by its public id, if it is its owner's, at an authority of any
 * version. One that compares no owners refuses, and the session is read and compared here. It
 * cannot pass to another owner in between: its tenant and subject are for good.
 */
export async function changeOwned<Reply>(
  clock: Clock,
  options: CallOptions,
  { session, change, read, notFound }: OwnedChange<Reply>,
): Promise<Reply> {
  const endsAtMs = clock.monotonicMs() + options.deadlineMs;
  function left(): CallOptions {
    return { ...options, deadlineMs: endsAtMs - clock.monotonicMs() };
  }
  let isUnknown: boolean;
  try {
    return await change("owned", options);
  } catch (thrown) {
    const refusal = toSessionAuthorityError(thrown);
    if (!isFromBefore(refusal)) throw thrown;
    // An attempt before may have reached an authority that compares owners.
    isUnknown = refusal.applied === "unknown";
  }
  try {
    return await changeAfterOwnerCheck();
  } catch (thrown) {
    throw asKnown(toSessionAuthorityError(thrown), isUnknown);
  }

  async function changeAfterOwnerCheck(): Promise<Reply> {
    try {
      if (!hasExpectedOwner(await read(left()), session)) return notFound();
    } catch (thrown) {
      if (toSessionAuthorityError(thrown).reason !== "session-not-found") throw thrown;
      return notFound();
    }
    return await change("plain", left());
  }
}

/** True if a session is of the tenant, and of the subject if one was given, that a call names. */
export function hasExpectedOwner(session: Session, { tenantId, subject }: GetCall): boolean {
  return session.tenantId === tenantId && (subject === undefined || session.subject === subject);
}

/** The failure of a call on a session that is not there, as the authority words it. */
export function sessionNotFound(sessionId: string): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "session-not-found",
    applied: "no",
    message:
      "Session not found: it does not exist, belongs to another tenant or subject, or has been deleted",
    metadata: new Map([["session_id", sessionId]]),
  });
}

function isFromBefore({ reason, metadata }: SessionAuthorityError): boolean {
  return reason === "invalid-field" && MISSING_BEFORE.has(metadata.get("field"));
}
