import { isDeepStrictEqual } from "node:util";

import { type CreateSessionRequest, Predecessor, Session } from "@coatcheck/proto";

import { awaitsSuccessor } from "../../session/outcome.js";
import { wasReplaced } from "../../session/replaced-values.js";
import { parseToken, tokenDigest } from "../../session/token.js";
import { privateAttributesOf } from "../../store/codec/session-codec.js";
import { peekToken } from "../../store/steps.js";
import { changePrivateAttributes } from "./attribute-changes.js";
import { missesSubjectUpdate, NO_VERSION } from "./base-version.js";
import type { NewSession } from "./new-session.js";
import type { SessionContext } from "./session-context.js";

/*
 * What a new session inherits from the one that its user has just replaced.
 *
 * That session is revoked first, and the application may take any time until it creates the successor.
 * It therefore stays in its subject's index, where UpdateSubjectSessions finds and changes it. The
 * store creates the successor only if the version is still the one that was read here.
 */

interface Inheritance extends Pick<
  NewSession,
  "privateAttributes" | "succeeds" | "isContinuation"
> {
  /** True if the policy has accepted this authentication before, so that its age no longer counts. */
  readonly isAdmitted: boolean;
}

/** Returns what the request's predecessor passes on, or undefined if it names no such session. */
export async function inheritance(
  context: SessionContext,
  request: CreateSessionRequest,
): Promise<Inheritance | undefined> {
  const { predecessor = Predecessor.create(), tenantId, subject, policy } = request;
  const sessionId = parseToken(predecessor.token)?.sessionId;
  if (sessionId === undefined || subject === "") return undefined;
  const [record, presented] = await Promise.all([
    context.store.read(sessionId, { tenantIds: [tenantId], subject }, { privateData: true }),
    peekToken(context.store, { sessionId, tenantId, tokenDigest: tokenDigest(predecessor.token) }),
  ]);
  if (record === undefined || !awaitsSuccessor(record.end) || presented.outcome === "not-found")
    return undefined;
  const before = privateAttributesOf(record);
  const given = [...request.privateAttributes];
  const set = new Map(given.filter(([key, value]) => !wasReplaced(before, key, value)));
  // The tokens of a new login must not be mixed with those of the previous one.
  const isNewLogin =
    set.size > 0 && given.every(([key, value]) => set.has(key) && before.get(key) !== value);
  const session = Session.decode(record.data);
  const isOutdated = missesSubjectUpdate(predecessor, session);
  return {
    isAdmitted:
      session.policy === policy &&
      isDeepStrictEqual(session.authenticatedAt, request.authenticatedAt),
    isContinuation: predecessor.continuesLogin === true && predecessor.baseVersion !== undefined,
    privateAttributes: isNewLogin
      ? request.privateAttributes
      : changePrivateAttributes(context, { policy, field: "private_attributes", before, set }),
    succeeds: { sessionId, version: isOutdated ? NO_VERSION : record.version },
  };
}
