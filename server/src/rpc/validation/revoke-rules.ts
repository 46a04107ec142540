import {
  type BatchRevokeSessionsRequest,
  InitiatingEntity,
  Propagation,
  RevocationReason,
  type RevokeSessionRequest,
  type RevokeSubjectSessionsRequest,
  type RevokeTenantSessionsRequest,
} from "@coatcheck/proto";

import { parseSessionId } from "../../session/token.ts";
import {
  type FieldsOf,
  freeText,
  identifier,
  itemCount,
  knownEnum,
  pastInstant,
  mustBe,
  requestId,
  rulesOf,
  type RuleTable,
  SESSION_ID_FORMAT,
  textDetail,
  utf8Bytes,
  withDetail,
} from "./field-rules.ts";
import { ownedSessionId, owner, optionalSessionId, SUBJECT_BYTES_MAX } from "./owner-rules.ts";
import { NAME_BOUNDS, TENANT_ID_BOUNDS } from "./session-rules.ts";

/*
 * The rules of requests that end sessions.
 */

export const REASON_BYTES = { bytesMax: 512 };

/** The maximum number of sessions per BatchRevokeSessions, the same as for a validation batch. */
const REVOKED_IDS_MAX = 256;

/**
 * The rules of RevokeSession. A malformed session id is an error, whereas a malformed token only
 * results in `found: false`.
 */
export const REVOKE_RULES = rulesOf<RevokeSessionRequest>({
  target: {
    any: [
      mustBe(
        "target",
        "set to a session_id, owned_session_id or token",
        (m) => m.target !== undefined,
      ),
    ],
    sessionId: [
      optionalSessionId("session_id", (m) =>
        m.target?.$case === "sessionId" ? m.target.value : undefined,
      ),
    ],
    token: [],
    ownedSessionId: ownedSessionId((m) =>
      m.target?.$case === "ownedSessionId" ? m.target.value : undefined,
    ),
  },
  ownPredecessorId: [
    optionalSessionId("own_predecessor_id", ({ ownPredecessorId: id }) =>
      id === "" ? undefined : id,
    ),
  ],
  ...cause<RevokeSessionRequest>(),
  ...owner<RevokeSessionRequest>(),
});

/**
 * The rules of RevokeSubjectSessions. An empty device id is rejected, because it would match every
 * session that has no device.
 */
export const REVOKE_SUBJECT_RULES = rulesOf<RevokeSubjectSessionsRequest>({
  tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_ID_BOUNDS)],
  subject: [identifier("subject", (m) => m.subject, { bytesMin: 1, bytesMax: SUBJECT_BYTES_MAX })],
  scope: {
    any: [],
    exceptSessionId: [
      optionalSessionId("except_session_id", (m) =>
        m.scope?.$case === "exceptSessionId" ? m.scope.value : undefined,
      ),
    ],
    deviceId: [
      withDetail(
        mustBe(
          "device_id",
          "1 to 128 bytes",
          ({ scope }) =>
            scope?.$case !== "deviceId" || (scope.value !== "" && utf8Bytes(scope.value) <= 128),
        ),
        ({ scope }) => textDetail(scope?.value ?? "", 128),
      ),
    ],
  },
  ...cause<RevokeSubjectSessionsRequest>(),
});

/** Builds the rules of RevokeTenantSessions, whose `created_before` must not be in the future. */
export function revokeTenantRules(nowMs: () => number): RuleTable<RevokeTenantSessionsRequest> {
  return rulesOf<RevokeTenantSessionsRequest>({
    tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_ID_BOUNDS)],
    clientId: [identifier("client_id", (m) => m.clientId, NAME_BOUNDS)],
    createdBefore: [pastInstant("created_before", (m) => m.createdBefore, nowMs)],
    // Both true and false are valid.
    dryRun: [],
    ...cause<RevokeTenantSessionsRequest>(),
  });
}

export const BATCH_REVOKE_RULES = rulesOf<BatchRevokeSessionsRequest>({
  sessionIds: [
    itemCount("session_ids", (m) => m.sessionIds, REVOKED_IDS_MAX),
    withDetail(
      mustBe("session_ids", `a list of session ids (${SESSION_ID_FORMAT})`, (m) =>
        m.sessionIds.every((id) => parseSessionId(id) !== undefined),
      ),
      (m) => {
        const index = m.sessionIds.findIndex((id) => parseSessionId(id) === undefined);
        return `the entry at index ${index} is malformed; correct or remove it`;
      },
    ),
  ],
  tenantId: [identifier("tenant_id", (m) => m.tenantId, NAME_BOUNDS)],
  ...adminCause<BatchRevokeSessionsRequest>(),
});

/** The fields that all revoking requests share: reason, propagation level and request id. */
interface AdminCause {
  readonly reason: RevocationReason;
  readonly reasonAdmin: string;
  readonly reasonUser: string;
  readonly propagation: Propagation;
  readonly requestId: string;
}

interface CauseFields extends AdminCause {
  readonly initiatingEntity: InitiatingEntity;
}

/** The shared rules of admin revocations, which have no `initiating_entity` field. */
export function adminCause<Message extends AdminCause>(): FieldsOf<AdminCause, Message> {
  return {
    reason: [knownEnum("reason", (m) => m.reason, RevocationReason)],
    reasonAdmin: [freeText("reason_admin", (m) => m.reasonAdmin, REASON_BYTES)],
    reasonUser: [freeText("reason_user", (m) => m.reasonUser, REASON_BYTES)],
    propagation: [knownEnum("propagation", (m) => m.propagation, Propagation)],
    requestId: [requestId((m) => m.requestId)],
  };
}

function cause<Message extends CauseFields>(): FieldsOf<CauseFields, Message> {
  return {
    ...adminCause<Message>(),
    initiatingEntity: [knownEnum("initiating_entity", (m) => m.initiatingEntity, InitiatingEntity)],
  };
}
