import { Session, type UpdateSessionRequest, type UpdateSessionResponse } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.js";
import { toWireRevision } from "../../codec/convert.js";
import { encodeFacts, sessionOf, sortedAttributes } from "../../codec/session-codec.js";
import type { SessionRecord } from "../../store/commands/session-record.js";
import type { UpdateCommand, UpdateResult } from "../../store/commands/update-session.js";
import type { CallContext } from "../calls/call-context.js";
import { refuseReusedId, requestRecord } from "../calls/idempotent-call.js";
import { preconditionOf } from "../calls/precondition.js";
import { refuseDeniedNames } from "../rules/attribute-names.js";
import { enforceRules, invalidField } from "../rules/field-rules.js";
import {
  ATTRIBUTES_BOUND,
  attributesFinding,
  attributesFit,
  UPDATE_RULES,
} from "../rules/session-rules.js";
import { RpcError } from "../wire/status.js";
import { sessionNotFound } from "./get-session.js";
import {
  CONFLICT_ATTEMPTS_MAX,
  policyNameOf,
  type SessionEnvironment,
} from "./session-environment.js";

/** A version that never matches. It forces a conflict unless the call is an idempotent retry. */
const NO_VERSION = 0;

/**
 * Updates attributes with optimistic locking: it reads the session, writes under a version check,
 * and retries on a conflict. It does not retry if the request has `expected_version`, because the
 * caller based its change on that version.
 */
export async function updateSession(
  environment: SessionEnvironment,
  given: UpdateSessionRequest,
  context: CallContext,
): Promise<UpdateSessionResponse> {
  enforceRules(UPDATE_RULES, given);
  refuseDeniedNames("set", given.set, environment.deniedAttributes);
  // Normalize the two id fields, so that a retry matches whichever one it uses.
  const sessionId = given.sessionId === "" ? given.ownedSessionId : given.sessionId;
  const request = { ...given, sessionId };
  const attempt = { caller: context.callerKey, tenantId: request.tenantId };
  await environment.rates.admitChange(attempt);
  const response = await environment.turns.take(sessionId, () =>
    change(environment, request, context),
  );
  await environment.rates.countChange(attempt);
  return response;
}

async function change(
  environment: SessionEnvironment,
  request: UpdateSessionRequest,
  context: CallContext,
): Promise<UpdateSessionResponse> {
  const eventId = randomBase62(22);
  const isSalted = environment.keyring.writeKey !== undefined;
  const precondition = preconditionOf(context.caller, request);
  for (let attempt = 1; ; attempt += 1) {
    context.check();
    const record = await environment.store.read(request.sessionId, precondition);
    if (record === undefined) {
      throw sessionNotFound(request.sessionId);
    }
    context.check();
    const policy = environment.policies.get(policyNameOf(Session.decode(record.facts).policy));
    const result = refuseReusedId(
      await environment.store.update({
        ...toCommand(request, record, { eventId, isSalted }),
        historyVersions: policy?.historyVersions,
        precondition,
        audit: context.origin,
      }),
    );
    if (result.kind !== "version-conflict") {
      return respond(environment, request, result);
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
): UpdateCommand {
  return {
    sessionId: request.sessionId,
    facts: changedFacts(request, record.facts),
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

/** Returns the encoded session data after the change, or undefined if nothing changes. */
function changedFacts(request: UpdateSessionRequest, stored: Buffer): Buffer | undefined {
  const facts = Session.decode(stored);
  // Re-encode for the comparison, because decryption changes the order of the fields.
  const before = encodeFacts(facts);
  for (const key of request.remove) facts.attributes.delete(key);
  for (const [key, value] of request.set) facts.attributes.set(key, value);
  if (!attributesFit(facts.attributes)) {
    throw invalidField(
      "set",
      `small enough to keep the session ${ATTRIBUTES_BOUND}`,
      `the session would have ${attributesFinding(facts.attributes)}`,
    );
  }
  const after = encodeFacts(facts);
  return after.equals(before) ? undefined : after;
}

function effectOf(request: UpdateSessionRequest): string[] {
  return [
    String(request.set.size),
    ...[...sortedAttributes(request.set)].flat(),
    ...[...request.remove].sort(),
    String(request.expectedVersion ?? ""),
    String(request.invalidateCaches),
  ];
}

function respond(
  environment: SessionEnvironment,
  request: UpdateSessionRequest,
  result: Exclude<UpdateResult, { kind: "version-conflict" | "request-id-reused" }>,
): UpdateSessionResponse {
  switch (result.kind) {
    case "updated":
      if (request.invalidateCaches) environment.counters.countEvents(1);
      return { session: sessionOf(result.record), revision: toWireRevision(result.revision) };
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
