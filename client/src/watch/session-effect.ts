import { compareRevisions, partitionOf, type Revision } from "../base/revision.ts";
import type { Session } from "../base/session.ts";
import type { ExpiredEvent, GapEvent, LogEvent, WatchEvent } from "./watch-event.ts";

/** The result of {@link effectOnSession}. */
export type SessionEffect =
  | {
      /**
       * - `ended`: the event ends the session, or the token with which it was validated.
       * - `unaffected`: the event ends neither.
       */
      readonly kind: "ended" | "unaffected";
    }
  | {
      /**
       * The event may or may not end the session. Validate the token again, or treat the session
       * as ended.
       */
      readonly kind: "unknown";
      /** Pass this to `validate`, because the client's cache may not have the event yet. */
      readonly minRevision: Revision;
    };

/** The members of a {@link Session} that {@link effectOnSession} reads. */
export type WatchedSession = Pick<
  Session,
  "sessionId" | "tenantId" | "subject" | "clientId" | "createdAtMs"
>;

const ENDED: SessionEffect = Object.freeze({ kind: "ended" });
const UNAFFECTED: SessionEffect = Object.freeze({ kind: "unaffected" });

/**
 * The log revision at which the authority found each session's token valid. Only this orders a
 * validation and an event. Timestamps cannot: an imported or recovered session keeps an earlier
 * creation time, and a replayed event has a later time.
 */
const VALID_AT = new WeakMap<WatchedSession, Revision>();

/** Records the revision of the validation that returned this object. */
export function recordValid(session: Session, asOf: Revision): void {
  if (!VALID_AT.has(session)) VALID_AT.set(session, asOf);
}

/**
 * Returns whether an event from {@link SessionClient.watch} ends a session.
 *
 * If you can, pass the very `session` object that `validate` returned on the watching client. The
 * SDK then knows whether that validation came before the event. For any other object, such as a
 * stored copy, a rotation or a revocation of many sessions that may include it gives `unknown`.
 */
export function effectOnSession(
  event: WatchEvent | ExpiredEvent,
  session: WatchedSession,
): SessionEffect {
  switch (event.kind) {
    case "gap":
      return effectOfGap(event, session);
    case "revoked":
    case "rotated":
    case "changed":
      return isTargeted(event, session) ? effectOnTarget(event, session) : UNAFFECTED;
    case "expired":
      return event.target.sessionId === session.sessionId ? ENDED : UNAFFECTED;
    case "connected":
    case "disconnected":
    case "progress":
      return UNAFFECTED;
  }
}

function effectOfGap({ revisions }: GapEvent, { sessionId }: WatchedSession): SessionEffect {
  const minRevision = revisions.find(({ partition }) => partition === partitionOf(sessionId));
  return minRevision === undefined ? UNAFFECTED : { kind: "unknown", minRevision };
}

function isTargeted({ target, tenantId, revision }: LogEvent, session: WatchedSession): boolean {
  // An event for many sessions is logged once in each partition, and applies only there.
  if (revision.partition !== partitionOf(session.sessionId)) return false;
  if (tenantId !== "" && tenantId !== session.tenantId) return false;
  switch (target.kind) {
    case "session":
      return target.sessionId === session.sessionId;
    case "subject":
      return target.subject === session.subject && !target.except.includes(session.sessionId);
    case "tenant":
      return (
        (target.clientId === "" || target.clientId === session.clientId) &&
        session.createdAtMs < (target.createdBeforeMs ?? Infinity)
      );
    case "all":
      return true;
  }
}

function effectOnTarget(event: LogEvent, session: WatchedSession): SessionEffect {
  const { kind, target, revision, cutoff = revision } = event;
  if (event.trigger === "periodic") return UNAFFECTED;
  const isByTime = target.kind === "tenant" && target.createdBeforeMs !== undefined;
  if (kind === "revoked" && (target.kind === "session" || isByTime)) return ENDED;
  const validAt = VALID_AT.get(session);
  if (validAt !== undefined) {
    if (compareRevisions(validAt, revision) >= 0) return UNAFFECTED;
    // A replayed revocation keeps its original cutoff, which is before its own revision.
    if (kind !== "changed" && compareRevisions(validAt, cutoff) < 0) return ENDED;
  }
  return { kind: "unknown", minRevision: revision };
}
