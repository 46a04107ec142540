import { Session, type UpdateSessionRequest, type UpdateSessionResponse } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.js";
import { floorMillis, millisToDuration, toWireRevision } from "../../session/codec/convert.js";
import {
  encodePrivateData,
  encodeSessionData,
  privateAttributesOf,
  sessionOf,
  sortedAttributes,
} from "../../session/codec/session-codec.js";
import { idleLimitMs } from "../../session/rules/liveness.js";
import type { SessionRecord } from "../../store/commands/session-record.js";
import type { UpdateCommand, UpdateResult } from "../../store/commands/update-session.js";
import { preconditionOf } from "../auth/authorization.js";
import { refuseReusedId, requestRecord } from "../common/idempotency.js";
import type { AdmittedCall } from "../pipeline/admitted-call.js";
import { enforceRules } from "../validation/field-rules.js";
import { UPDATE_RULES } from "../validation/session-rules.js";
import { RpcError } from "../wire/status.js";
import { validationAfterUpdate } from "../wire/validate-reply.js";
import { changeAttributes, changePrivateAttributes } from "./attribute-changes.js";
import { sessionNotFound } from "./get-session.js";
import { CONFLICT_ATTEMPTS_MAX, policyNameOf, type SessionContext } from "./session-context.js";

/** A version that never matches. It forces a conflict unless the call is an idempotent retry. */
const NO_VERSION = 0;

/** The longest idle timeout that a policy may have. It limits a policy that has none. */
const IDLE_TIMEOUT_MAX_MS = 400 * 86_400_000;

/** The record that an update is based on, with its decoded session data. */
interface StoredSession {
  readonly record: SessionRecord;
  readonly session: Session;
}

/** The final result of an update, after any retries for version conflicts. */
type FinalUpdate = Exclude<UpdateResult, { kind: "version-conflict" | "request-id-reused" }>;

/**
 * Updates a session with optimistic locking: it reads the session, writes under a version check,
 * and retries on a conflict. It does not retry if the request has `expected_version`, because the
 * caller based its change on that version.
 */
export async function updateSession(
  context: SessionContext,
  input: UpdateSessionRequest,
  call: AdmittedCall,
): Promise<UpdateSessionResponse> {
  enforceRules(UPDATE_RULES, input);
  // Normalize the two id fields, so that a retry matches whichever one it uses.
  const sessionId = input.sessionId === "" ? input.ownedSessionId : input.sessionId;
  const request = { ...input, sessionId };
  const attempt = { caller: call.callerKey, tenantId: request.tenantId };
  await context.rateLimits.admitChange(attempt);
  const response = await context.sessionLocks.runExclusive(sessionId, () =>
    change(context, request, call),
  );
  await context.rateLimits.countChange(attempt);
  return response;
}

async function change(
  context: SessionContext,
  request: UpdateSessionRequest,
  call: AdmittedCall,
): Promise<UpdateSessionResponse> {
  const eventId = randomBase62(22);
  const privateData = changesPrivateAttributes(request);
  const isSalted = privateData || context.keyring.writeKey !== undefined;
  const precondition = preconditionOf(call.caller, request);
  for (let attempt = 1; ; attempt += 1) {
    call.check();
    const record = await context.store.read(request.sessionId, precondition, {
      privateData,
    });
    if (record === undefined) {
      throw sessionNotFound(request.sessionId);
    }
    call.check();
    const session = Session.decode(record.data);
    const policy = context.policies.get(policyNameOf(session.policy));
    const result = refuseReusedId(
      await context.store.update({
        ...toCommand(request, record, { eventId, isSalted }),
        ...changedData(context, request, { record, session }),
        // If the policy is no longer configured, the timeout can only be shortened.
        idleTimeoutMs: allowedIdleMs(request, idleLimitMs(policy ?? record)),
        historyVersions: policy?.historyVersions,
        precondition,
        audit: call.origin,
      }),
    );
    if (result.kind !== "version-conflict") {
      return respond(context, request, { result, before: record });
    }
    if (request.expectedVersion !== undefined || attempt === CONFLICT_ATTEMPTS_MAX) {
      throw versionConflict(result.version);
    }
  }
}

/** Creates the error for a wrong `expected_version` or for repeated concurrent changes. */
export function versionConflict(version: number): RpcError {
  return new RpcError(
    "VERSION_CONFLICT",
    `The session was changed by another request and is now at version ${version}; read it ` +
      "again and retry",
    {
      metadata: { version: String(version) },
    },
  );
}

function toCommand(
  request: UpdateSessionRequest,
  record: SessionRecord,
  { eventId, isSalted }: { readonly eventId: string; readonly isSalted: boolean },
): Omit<UpdateCommand, "data"> {
  return {
    sessionId: request.sessionId,
    expectedVersion: isExpected(request, record) ? record.version : NO_VERSION,
    invalidateCaches: request.invalidateCaches,
    request: requestRecord({
      method: "UpdateSession",
      scope: [request.sessionId],
      requestId: request.requestId,
      effect: effectOf(request),
      isSalted,
    }),
    eventId,
    tokenDigest: request.tokenSha256.length > 0 ? request.tokenSha256.toString("hex") : undefined,
  };
}

// The new data is derived from the record that was read, so it may replace only that version. On a
// version mismatch the store is still called, because the call may be a retry that already
// succeeded.
function isExpected({ expectedVersion }: UpdateSessionRequest, record: SessionRecord): boolean {
  return expectedVersion === undefined || expectedVersion === BigInt(record.version);
}

/** Returns the encoded data after the change. Both parts are undefined if nothing changes. */
function changedData(
  context: SessionContext,
  request: UpdateSessionRequest,
  { record, session }: StoredSession,
): Pick<UpdateCommand, "data" | "privateData"> {
  const { policy } = session;
  const attributes = changeAttributes(context, {
    policy,
    field: "set",
    before: session.attributes,
    set: request.set,
    remove: request.remove,
  });
  const data = encodeSessionData({ ...session, attributes });
  const before = privateAttributesOf(record);
  const after = changePrivateAttributes(context, {
    policy,
    field: "set_private",
    before,
    set: request.setPrivate,
    remove: request.removePrivate,
  });
  // Write even an equal private value. Otherwise the version would confirm a guess to a caller that
  // may not read the value.
  if (request.setPrivate.size > 0 || after.size < before.size) {
    return { data, privateData: encodePrivateData(session.tenantId, after) };
  }
  // Re-encode for the comparison, because decryption changes the order of the fields.
  return { data: data.equals(encodeSessionData(session)) ? undefined : data };
}

/** Reduces the requested idle timeout to `limitMs`. The store applies the session's ceiling. */
function allowedIdleMs({ idleTimeout }: UpdateSessionRequest, limitMs: number): number | undefined {
  return idleTimeout && Math.min(floorMillis(idleTimeout), limitMs, IDLE_TIMEOUT_MAX_MS);
}

function changesPrivateAttributes({ setPrivate, removePrivate }: UpdateSessionRequest): boolean {
  return setPrivate.size + removePrivate.length > 0;
}

function effectOf(request: UpdateSessionRequest): string[] {
  return [
    String(request.set.size),
    ...[...sortedAttributes(request.set)].flat(),
    ...[...request.remove].sort(),
    String(request.expectedVersion ?? ""),
    String(request.invalidateCaches),
    // Add nothing without private attributes, so that an older instance computes the same digest.
    ...(changesPrivateAttributes(request)
      ? [
          JSON.stringify([
            [...sortedAttributes(request.setPrivate)],
            request.removePrivate.toSorted(),
          ]),
        ]
      : []),
    ...(request.idleTimeout === undefined ? [] : [`(idle) ${floorMillis(request.idleTimeout)}`]),
  ];
}

function respond(
  context: SessionContext,
  request: UpdateSessionRequest,
  { result, before }: { readonly result: FinalUpdate; readonly before: SessionRecord },
): UpdateSessionResponse {
  switch (result.kind) {
    case "updated":
      if (request.invalidateCaches || idleLimitMs(result.record) < idleLimitMs(before)) {
        context.counters.countEvents(1);
      }
      return {
        session: sessionOf(result.record),
        revision: toWireRevision(result.revision),
        privateApplied: changesPrivateAttributes(request),
        idleTimeout: request.idleTimeout && millisToDuration(result.record.idleTimeoutMs),
        validation: validationAfterUpdate(result, context.incidents),
      };
    case "not-found":
      throw sessionNotFound(request.sessionId);
    case "not-live":
      throw new RpcError(
        "SESSION_NOT_LIVE",
        "Cannot update a revoked or expired session; do not retry",
        {
          metadata: { session_id: request.sessionId },
        },
      );
  }
}
