import { Session, type UpdateSessionRequest, type UpdateSessionResponse } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.ts";
import { RpcError } from "../../calls/status.ts";
import { isLeaseWrite } from "../../overload/limits/lease-write.ts";
import { floorMillis, millisToDuration, toWireRevision } from "../../session/codec/convert.ts";
import { idleLimitMs } from "../../session/rules/liveness.ts";
import { tokenDigest } from "../../session/token.ts";
import {
  encodePrivateData,
  encodeSessionData,
  privateAttributesOf,
  sessionOf,
  sortedAttributes,
} from "../../store/codec/session-codec.ts";
import { valuesDigest } from "../../store/codec/values-digest.ts";
import type { HeldRecord, SessionRecord } from "../../store/commands/session-record.ts";
import type { UpdateCommand, UpdateResult } from "../../store/commands/update-session.ts";
import { preconditionOf } from "../auth/authorization.ts";
import { refuseReusedId, requestRecord } from "../common/idempotency.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { UPDATE_RULES } from "../validation/session-rules.ts";
import { replyAfterUpdate, validationAfterUpdate } from "../wire/validate-reply.ts";
import { changeAttributes, updatePrivateAttributes } from "./attribute-changes.ts";
import { missesSubjectUpdate, NO_VERSION, subjectUpdateConflict } from "./base-version.ts";
import { isAnonymous } from "./change-quota.ts";
import { sessionNotFound } from "./get-session.ts";
import { issueHeaderTokens } from "./issue-delegation.ts";
import { CONFLICT_ATTEMPTS_MAX, policyNameOf, type SessionContext } from "./session-context.ts";

/** The longest idle timeout that a policy may have. It limits a policy that has none. */
const IDLE_TIMEOUT_MAX_MS = 400 * 86_400_000;

/** Bounds the size of an event, whose proof has a digest of each key. */
const PROOF_KEYS_MAX = 32;

/**
 * A subject-wide change also applies to a recoverable or replaced session. It deletes the earlier versions,
 * whose attributes a recovery could restore, and therefore writes even unchanged data.
 */
type ChangeRequest = UpdateSessionRequest & Pick<UpdateCommand, "subjectChange">;

type ChangeCall = Pick<AdmittedCall, "caller" | "origin" | "check">;

/** The record that an update is based on: one that was read for it, or a held one. */
type BaseRecord = SessionRecord | HeldRecord;

/** The part of an update that depends on its base record. */
type Change = Pick<
  UpdateCommand,
  "expectedVersion" | "historyVersions" | "data" | "privateData" | "idleTimeoutMs" | "basis"
> &
  Pick<UpdateCommand, "valuesDigest" | "invalidateCaches">;

/** The final result of an update, after any retries for version conflicts. */
type FinalUpdate = Exclude<UpdateResult, { kind: "version-conflict" | "request-id-reused" }>;

/**
 * Updates a session with optimistic locking: it reads the session, writes under a version check,
 * and retries on a conflict. It does not retry if the request has `expected_version`, because the
 * caller based its change on that version. If the instance holds the record, it first tries without
 * the read.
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
  const mayUseReserve = isLeaseWrite(request);
  const attempt = {
    caller: call.callerKey,
    tenantId: input.tenantId,
    isRoutine: true,
    mayUseReserve,
  };
  await context.rateLimits.admitChange(attempt, () =>
    isAnonymous(context, sessionId, preconditionOf(call.caller, request)),
  );
  const response = await changeSession(context, request, call);
  await context.rateLimits.countChange(attempt, response.session);
  return response;
}

/** Applies a validated request, one at a time for each session. */
export function changeSession(
  context: SessionContext,
  request: ChangeRequest,
  call: ChangeCall,
): Promise<UpdateSessionResponse> {
  return context.sessionLocks.runExclusive(request.sessionId, () => change(context, request, call));
}

async function change(
  context: SessionContext,
  request: ChangeRequest,
  call: ChangeCall,
): Promise<UpdateSessionResponse> {
  const privateData = changesPrivateAttributes(request);
  const precondition = preconditionOf(call.caller, request);
  const shared = {
    sessionId: request.sessionId,
    includesRecoverable: request.subjectChange && true,
    subjectChange: request.subjectChange,
    request: requestRecord({
      method: "UpdateSession",
      scope: [request.sessionId],
      requestId: request.requestId,
      effect: effectOf(request),
      isSalted: privateData || context.keyring.writeKey !== undefined,
    }),
    eventId: randomBase62(22),
    tokenDigest: request.tokenSha256.length > 0 ? request.tokenSha256.toString("hex") : undefined,
    precondition,
    audit: call.origin,
  };
  const optimistic = changeOfHeld(context, request);
  if (optimistic !== undefined) {
    call.check();
    const result = await context.store.update(Object.assign({}, shared, optimistic));
    // Any other result wrote nothing, and only a read can tell the caller why.
    if (result.kind === "updated")
      return await respond(context, request, { result, sent: optimistic, call });
  }
  for (let attempt = 1; ; attempt += 1) {
    call.check();
    const record = await context.store.read(request.sessionId, precondition, {
      privateData,
    });
    if (record === undefined) {
      throw sessionNotFound(request.sessionId);
    }
    call.check();
    const sent = changeOf(context, request, record);
    const result = refuseReusedId(await context.store.update({ ...shared, ...sent }));
    if (result.kind !== "version-conflict") {
      return await respond(context, request, { result, sent, before: record, call });
    }
    if (missesSubjectUpdate(request, Session.decode(record.data))) throw subjectUpdateConflict();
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

/**
 * Derives the change from a held record, or returns undefined if the session must be read. A held
 * record has neither private attributes nor the idle timeout, which changes without a new version.
 */
function changeOfHeld(context: SessionContext, request: ChangeRequest): Change | undefined {
  if (changesPrivateAttributes(request) || request.idleTimeout !== undefined) return undefined;
  const held = context.store.held?.(request.sessionId);
  if (held === undefined || !isExpected(request, held)) return undefined;
  try {
    return changeOf(context, request, held);
  } catch (error) {
    // The record may be outdated, or belong to a tenant that the caller must learn nothing about.
    if (error instanceof RpcError) return undefined;
    throw error;
  }
}

function changeOf(context: SessionContext, request: ChangeRequest, record: BaseRecord): Change {
  const session = Session.decode(record.data);
  const policy = context.policies.get(policyNameOf(session.policy));
  const isAllowed = isExpected(request, record) && !missesSubjectUpdate(request, session);
  if (request.subjectChange !== undefined)
    session.subjectUpdateVersion = BigInt(record.version + 1);
  const { data, privateData, isPublic } = changedData(context, request, { record, session });
  const isWritten = data !== undefined || request.idleTimeout !== undefined;
  const isHeld = "basis" in record;
  const keys = request.subjectChange?.keys;
  const hasProof = data !== undefined && keys !== undefined && keys.length <= PROOF_KEYS_MAX;
  return {
    valuesDigest: hasProof ? valuesDigest(data, keys, context.keyring.writeKey?.key) : undefined,
    expectedVersion: isAllowed ? record.version : NO_VERSION,
    historyVersions: request.subjectChange !== undefined ? 0 : policy?.historyVersions,
    data,
    privateData,
    invalidateCaches: (request.writeEvent ?? isPublic) || (request.invalidateCaches && isWritten),
    basis: isHeld ? record.basis : undefined,
    // If the policy is no longer configured, the timeout can only be shortened.
    idleTimeoutMs: isHeld ? undefined : allowedIdleMs(request, idleLimitMs(policy ?? record)),
  };
}

// The new data is derived from the record that was read, so it may replace only that version. On a
// version mismatch the store is still called, because the call may be a retry that already
// succeeded.
function isExpected({ expectedVersion }: UpdateSessionRequest, record: BaseRecord): boolean {
  return expectedVersion === undefined || expectedVersion === BigInt(record.version);
}

/**
 * Returns the encoded data after the change, and whether the public attributes differ, which caches
 * must learn (P-168). Both parts are undefined if nothing changes.
 */
function changedData(
  context: SessionContext,
  request: ChangeRequest,
  { record, session }: { readonly record: BaseRecord; readonly session: Session },
): Pick<UpdateCommand, "data" | "privateData"> & { readonly isPublic: boolean } {
  const attributes = changeAttributes(context, {
    policy: session.policy,
    subject: session.subject,
    field: "set",
    before: session.attributes,
    set: request.set,
    remove: request.remove,
  });
  const privateData = changedPrivateData(context, request, { record, session });
  const mustWrite = privateData !== undefined || request.subjectChange !== undefined;
  const isPublic = !areEqual(attributes, session.attributes);
  if (!mustWrite && !isPublic) return { data: undefined, isPublic };
  session.attributes = attributes;
  return { data: encodeSessionData(session), privateData, isPublic };
}

function changedPrivateData(
  context: SessionContext,
  request: ChangeRequest,
  { record, session }: { readonly record: BaseRecord; readonly session: Session },
): Buffer | undefined {
  if ("basis" in record || !changesPrivateAttributes(request)) return undefined;
  const before = privateAttributesOf(record);
  const after = updatePrivateAttributes(context, {
    policy: session.policy,
    field: "set_private",
    before,
    set: request.setPrivate,
    remove: request.removePrivate,
  });
  // Write even an equal private value. Otherwise the version would confirm a guess to a caller that
  // may not read the value.
  const writesPrivate =
    request.setPrivate.size > 0 || request.removePrivate.some((key) => before.has(key));
  return writesPrivate ? encodePrivateData(session.tenantId, after) : undefined;
}

function areEqual(one: ReadonlyMap<string, string>, other: ReadonlyMap<string, string>): boolean {
  if (one.size !== other.size) return false;
  for (const [key, value] of one) if (other.get(key) !== value) return false;
  return true;
}

/** Reduces the requested idle timeout to `limitMs`. The store applies the session's ceiling. */
function allowedIdleMs({ idleTimeout }: UpdateSessionRequest, limitMs: number): number | undefined {
  return idleTimeout && Math.min(floorMillis(idleTimeout), limitMs, IDLE_TIMEOUT_MAX_MS);
}

function changesPrivateAttributes({ setPrivate, removePrivate }: UpdateSessionRequest): boolean {
  return setPrivate.size + removePrivate.length > 0;
}

/** Omits `write_event`, because every release must compute the same digest. */
function effectOf(request: UpdateSessionRequest): string[] {
  const effect = [String(request.set.size)];
  for (const [key, value] of sortedAttributes(request.set)) effect.push(key, value);
  effect.push(...request.remove.toSorted());
  effect.push(String(request.expectedVersion ?? ""), String(request.invalidateCaches));
  // Add nothing without private attributes, so that an older instance computes the same digest.
  if (changesPrivateAttributes(request)) {
    const { setPrivate, removePrivate } = request;
    effect.push(JSON.stringify([[...sortedAttributes(setPrivate)], removePrivate.toSorted()]));
  }
  if (request.idleTimeout !== undefined) effect.push(`(idle) ${floorMillis(request.idleTimeout)}`);
  return effect;
}

/** An update's final attempt, and the record that was read for it, if any. */
interface Attempt {
  readonly result: FinalUpdate;
  readonly sent: Change;
  readonly before?: SessionRecord;
  readonly call: ChangeCall;
}

async function respond(
  context: SessionContext,
  request: UpdateSessionRequest,
  { result, sent, before, call }: Attempt,
): Promise<UpdateSessionResponse> {
  switch (result.kind) {
    case "updated": {
      if (
        sent.invalidateCaches ||
        idleLimitMs(result.record) < idleLimitMs(before ?? result.record)
      ) {
        context.counters.countEvents(1);
      }
      const session = sessionOf(result.record);
      const validation = validationAfterUpdate(result, context.incidents);
      const { record, revision } = result;
      const reply = presentsToken(request) ? replyAfterUpdate(result) : undefined;
      if (validation !== undefined && reply !== undefined) {
        const valid = { reply, record, tenantId: session.tenantId, caller: call.caller };
        validation.delegations = await issueHeaderTokens(context, valid, request.headerAudiences);
      }
      return {
        session,
        revision: toWireRevision(revision),
        privateApplied: changesPrivateAttributes(request),
        idleTimeout: request.idleTimeout && millisToDuration(record.idleTimeoutMs),
        validation,
      };
    }
    case "superseded":
      // Only update-subject-sessions.ts gets this error, and it continues without these keys.
      throw new RpcError("VERSION_CONFLICT", "A later call has changed some of the keys", {
        metadata: { superseded: result.keyDigests },
      });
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

/** A digest, which anyone who reads Redis knows, must not buy a delegation token (P-175). */
function presentsToken({ token, tokenSha256 }: UpdateSessionRequest): boolean {
  return token !== undefined && tokenDigest(token) === tokenSha256.toString("hex");
}
