import { isDeepStrictEqual } from "node:util";

import { type CreateSessionRequest, Predecessor, Session } from "@coatcheck/proto";

import { floorMillis, fromWireRevision } from "../../session/codec/convert.ts";
import { awaitsSuccessor } from "../../session/outcome.ts";
import { wasReplaced } from "../../session/replaced-values.ts";
import { parseToken, tokenDigest } from "../../session/token.ts";
import { privateAttributesOf } from "../../store/codec/session-codec.ts";
import { peekToken } from "../../store/steps.ts";
import { changePrivateAttributes } from "./attribute-changes.ts";
import { missesSubjectUpdate, NO_VERSION } from "./base-version.ts";
import type { NewSession } from "./new-session.ts";
import type { SessionContext } from "./session-context.ts";

/*
 * What a new session inherits from the one that its user has just replaced.
 *
 * That session is revoked first, and the application may take any time until it creates the successor.
 * It therefore stays in its subject's index, where UpdateSubjectSessions finds and changes it. The
 * store creates the successor only if the version is still the one that was read here.
 */

interface Inheritance
  extends
    Pick<NewSession, "privateAttributes" | "succeeds" | "continued" | "continues">,
    Pick<CreateSessionRequest, "lifetime"> {
  /** True if the policy has accepted this authentication before, so that its age no longer counts. */
  readonly isAdmitted: boolean;
}

/** Returns what the request's predecessor passes on. */
export async function inheritance(
  context: SessionContext,
  request: CreateSessionRequest,
): Promise<Partial<Inheritance>> {
  const { predecessor = Predecessor.create(), tenantId, subject, policy, lifetime } = request;
  const sessionId = parseToken(predecessor.token)?.sessionId;
  if (sessionId === undefined || subject === "") return {};
  const [record, presented] = await Promise.all([
    context.store.read(sessionId, { tenantIds: [tenantId], subject }, { privateData: true }),
    peekToken(context.store, { sessionId, tenantId, tokenDigest: tokenDigest(predecessor.token) }),
  ]);
  const continued = {
    sessionId,
    createdAtMs: record?.createdAtMs ?? 0,
    deviceId: request.device?.id ?? "",
    replacedAt: predecessor.replacedAt && fromWireRevision(predecessor.replacedAt),
    own: predecessor.ownRevocations.map(fromWireRevision),
  };
  const hasMarker = request.loginMarker !== "";
  const isHolder = presented.outcome !== "not-found";
  const isLinked = predecessor.inheritsRevocation === true && record?.state === "revoked";
  const continues = isLinked && isHolder ? sessionId : undefined;
  // Revocations still apply after a logout, and after an erasure, which deletes the record.
  if (record === undefined || !awaitsSuccessor(record.end) || !isHolder)
    return hasMarker || request.loginStart ? { continues } : { continues, continued };
  const before = privateAttributesOf(record);
  const given = [...request.privateAttributes];
  const set = new Map(given.filter(([key, value]) => !wasReplaced(before, key, value)));
  // The tokens of a new login must not be mixed with those of the previous one.
  const isNewLogin =
    set.size > 0 && given.every(([key, value]) => set.has(key) && before.get(key) !== value);
  const session = Session.decode(record.data);
  const isOutdated = missesSubjectUpdate(predecessor, session);
  const isContinuation =
    predecessor.continuesLogin === true && predecessor.baseVersion !== undefined;
  const [was, is] = [session.authenticatedAt, request.authenticatedAt];
  const isEarlier = was !== undefined && is !== undefined && floorMillis(is) < floorMillis(was);
  const deviceId = session.device?.id ?? "";
  const deadlineMs = predecessor.keepsDeadline === true ? record.absoluteDeadlineMs : undefined;
  // A `not_after` is applied with an allowance, which would move a deadline that already meets it.
  const isMet = lifetime?.notAfter && floorMillis(lifetime.notAfter) >= (deadlineMs ?? Infinity);
  return {
    ...(isMet === true && { lifetime: { ...lifetime, notAfter: undefined } }),
    isAdmitted:
      session.policy === policy && (isDeepStrictEqual(was, is) || (isContinuation && isEarlier)),
    continues,
    continued: isContinuation || !hasMarker ? { ...continued, deviceId } : undefined,
    privateAttributes: isNewLogin
      ? request.privateAttributes
      : changePrivateAttributes(context, { policy, field: "private_attributes", before, set }),
    succeeds: { sessionId, version: isOutdated ? NO_VERSION : record.version, deadlineMs },
  };
}
