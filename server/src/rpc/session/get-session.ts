import { type GetSessionRequest, type GetSessionResponse, Session } from "@coatcheck/proto";
import { selectAttributes } from "@coatcheck/proto/internal/select-attributes";

import { RpcError } from "../../calls/status.ts";
import type { Caller } from "../../configuration/callers/caller.ts";
import { millisToTimestamp } from "../../session/codec/convert.ts";
import { withoutDigests } from "../../session/replaced-values.ts";
import { privateAttributesOf, sessionOf, usageOf } from "../../store/codec/session-codec.ts";
import { preconditionOf } from "../auth/authorization.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { GET_RULES } from "../validation/session-rules.ts";
import type { SessionContext } from "./session-context.ts";

/** Reads one session, live or ended. */
export async function getSession(
  context: SessionContext,
  request: GetSessionRequest,
  caller: Caller,
): Promise<GetSessionResponse> {
  enforceRules(GET_RULES, request);
  const { includePrivate } = request;
  if (includePrivate && !caller.roles.has("private-reader")) {
    throw new RpcError(
      "CALLER_NOT_ALLOWED",
      `include_private needs the role private-reader, which the caller ${caller.name} lacks; grant it in the ` +
        "authority's configuration before retrying",
    );
  }
  const precondition = preconditionOf(caller, request);
  const record = await context.store.read(request.sessionId, precondition, {
    history: request.includeHistory,
    privateData: includePrivate,
  });
  if (record === undefined) {
    throw sessionNotFound(request.sessionId);
  }
  const session = sessionOf(record);
  const entries = record.history?.map(({ version, updatedAtMs, data }) => ({
    version: BigInt(version),
    updatedAt: millisToTimestamp(updatedAtMs),
    attributes: selectAttributes(Session.decode(data).attributes, request),
  }));
  return {
    session: { ...session, attributes: selectAttributes(session.attributes, request) },
    history: entries && { entries },
    usage: usageOf(record),
    privateAttributes: includePrivate
      ? { entries: selectAttributes(withoutDigests(privateAttributesOf(record)), request) }
      : undefined,
  };
}

/** Creates the error for a session that does not exist or that the caller may not see. */
export function sessionNotFound(sessionId: string): RpcError {
  return new RpcError(
    "SESSION_NOT_FOUND",
    "Session not found: it does not exist, belongs to another tenant or subject, or has " +
      "been deleted",
    {
      metadata: { session_id: sessionId },
    },
  );
}
