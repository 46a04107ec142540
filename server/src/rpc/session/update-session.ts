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
import { changeAttributes, changePrivateAttributes } from "./attribute-changes.js";
import { sessionNotFound } from "./get-session.js";
import { CONFLICT_ATTEMPTS_MAX, policyNameOf, type SessionContext } from "./session-context.js";

/** A version that never matches. It forces a conflict unless the call is an idempotent retry. */
const NO_VERSION = 0;

/** The longest idle timeout that a policy may have. It limits a policy that has none. */
const IDLE_TIMEOUT_MAX_MS = 400 * 86_400_000;

/** The record that an update is based on, with its decoded session data. */
interface Stored {
  readonly record: SessionRecord;
  readonly session: Session;
}

/** The final result of an update, after any retries for version conflicts. */
type Settled = Exclude<UpdateResult, { kind: "version-conflict" | "request-id-reused" }>;

/**
 * Updates a session with optimistic locking: it reads the session, writes under a version check,
 * and retries on a conflict. It does not retry if the request has `expected_version`, because the
 * caller based its change on that version.
 */
export async function updateSession(
  environment: SessionContext,
  given: UpdateSessionRequest,
  context: AdmittedCall,
): Promise<UpdateSessionResponse> {
  enforceRules(UPDATE_RULES, given);
  // Normalize the two id fields, so that a retry matches whichever one it uses.
  const sessionId = given.sessionId === "" ? given.ownedSessionId : given.sessionId;
  const request = { ...given, sessionId };
  const attempt = { caller: context.callerKey, tenantId: request.tenantId };
  await environment.rateLimits.admitChange(attempt);
  const response = await environment.sessionLocks.runExclusive(sessionId, () =>
    change(environment, request, context),
  );
  await environment.rateLimits.countChange(attempt);
  return response;
}

async function change(
  environment: SessionContext,
  request: UpdateSessionRequest,
  context: AdmittedCall,
): Promise<UpdateSessionResponse> {
  const eventId = randomBase62(22);
  const privateData = namesPrivate(request);
  const isSalted = privateData || environment.keyring.writeKey !== undefined;
  const precondition = preconditionOf(context.caller, request);
  for (let attempt = 1; ; attempt += 1) {
    context.check();
    const record = await environment.store.read(request.sessionId, precondition, {
      privateData,
    });
    if (record === undefined) {
      throw sessionNotFound(request.sessionId);
    }
    context.check();
    const session = Session.decode(record.data);
    const policy = environment.policies.get(policyNameOf(session.policy));
    const result = refuseReusedId(
      await environment.store.update({
        ...toCommand(request, record, { eventId, isSalted }),
        ...changedData(environment, request, { record, session }),
        // If the policy is no longer configured, the timeout can only be shortened.
        idleTimeoutMs: allowedIdleMs(request, idleLimitMs(policy ?? record)),
        historyVersions: policy?.historyVersions,
        precondition,
        audit: context.origin,
      }),
    );
    if (result.kind !== "version-conflict") {
      return respond(environment, request, { result, before: record });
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
  environment: SessionContext,
  request: UpdateSessionRequest,
  { record, session }: Stored,
): Pick<UpdateCommand, "data" | "privateData"> {
  const { policy } = session;
  const attributes = changeAttributes(environment, {
    policy,
    field: "set",
    before: session.attributes,
    set: request.set,
    remove: request.remove,
  });
  const facts = encodeSessionData({ ...session, attributes });
  const before = privateAttributesOf(record);
  const after = changePrivateAttributes(environment, {
    policy,
    field: "set_private",
    before,
    set: request.setPrivate,
    remove: request.removePrivate,
  });
  // Write even an equal private value. Otherwise the version would confirm a guess to a caller that
  // may not read the value.
  if (request.setPrivate.size > 0 || after.size < before.size) {
    return { data: facts, privateData: encodePrivateData(session.tenantId, after) };
  }
  // Re-encode for the comparison, because decryption changes the order of the fields.
  return { data: facts.equals(encodeSessionData(session)) ? undefined : facts };
}

/** Reduces the requested idle timeout to `limitMs`. The store applies the session's ceiling. */
function allowedIdleMs({ idleTimeout }: UpdateSessionRequest, limitMs: number): number | undefined {
  return idleTimeout && Math.min(floorMillis(idleTimeout), limitMs, IDLE_TIMEOUT_MAX_MS);
}

function namesPrivate({ setPrivate, removePrivate }: UpdateSessionRequest): boolean {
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
    ...(namesPrivate(request)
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
  environment: SessionContext,
  request: UpdateSessionRequest,
  { result, before }: { readonly result: Settled; readonly before: SessionRecord },
): UpdateSessionResponse {
  switch (result.kind) {
    case "updated":
      if (request.invalidateCaches || idleLimitMs(result.record) < idleLimitMs(before)) {
        environment.counters.countEvents(1);
      }
      return {
        session: sessionOf(result.record),
        revision: toWireRevision(result.revision),
        privateApplied: namesPrivate(request),
        idleTimeout: request.idleTimeout && millisToDuration(result.record.idleTimeoutMs),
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
