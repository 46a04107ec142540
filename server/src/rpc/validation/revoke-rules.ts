import {
  type BatchRevokeSessionsRequest,
  InitiatingEntity,
  Propagation,
  RevocationReason,
  type RevokeSessionRequest,
  type RevokeSubjectSessionsRequest,
  type RevokeTenantSessionsRequest,
} from "@coatcheck/proto";

import { parseSessionId } from "../../session/token.js";
import {
  type FieldsOf,
  freeText,
  identifier,
  itemCount,
  knownEnum,
  pastInstant,
  plain,
  requestId,
  rulesOf,
  type RuleTable,
  SESSION_ID_FORMAT,
  textFinding,
  utf8Bytes,
  withFinding,
} from "./field-rules.js";
import { ownedSessionId, owner, sessionIdIfNamed, SUBJECT_BYTES_MAX } from "./owner-rules.js";
import { NAME_BYTES, TENANT_BYTES } from "./session-rules.js";

/*
 * The rules of requests that end sessions.
 */

/** The size limit of a note or a message. */
export const SENTENCE_BYTES = { bytesMax: 512 };

/** The maximum number of sessions per BatchRevokeSessions, the same as for a validation batch. */
const REVOKED_IDS_MAX = 256;

/**
 * The rules of RevokeSession. A malformed session id is an error, whereas a malformed token only
 * results in `found: false`.
 */
export const REVOKE_RULES = rulesOf<RevokeSessionRequest>({
  target: {
    any: [
      plain(
        "target",
        "set to a session_id, owned_session_id or token",
        (m) => m.target !== undefined,
      ),
    ],
    sessionId: [
      sessionIdIfNamed("session_id", (m) =>
        m.target?.$case === "sessionId" ? m.target.value : undefined,
      ),
    ],
    token: [],
    ownedSessionId: ownedSessionId((m) =>
      m.target?.$case === "ownedSessionId" ? m.target.value : undefined,
    ),
  },
  ...cause<RevokeSessionRequest>(),
  ...owner<RevokeSessionRequest>(),
});

/**
 * The rules of RevokeSubjectSessions. An empty device id is rejected, because it would match every
 * session that has no device.
 */
export const REVOKE_SUBJECT_RULES = rulesOf<RevokeSubjectSessionsRequest>({
  tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_BYTES)],
  subject: [identifier("subject", (m) => m.subject, { bytesMin: 1, bytesMax: SUBJECT_BYTES_MAX })],
  scope: {
    any: [],
    exceptSessionId: [
      sessionIdIfNamed("except_session_id", (m) =>
        m.scope?.$case === "exceptSessionId" ? m.scope.value : undefined,
      ),
    ],
    deviceId: [
      withFinding(
        plain(
          "device_id",
          "1 to 128 bytes",
          ({ scope }) =>
            scope?.$case !== "deviceId" || (scope.value !== "" && utf8Bytes(scope.value) <= 128),
        ),
        ({ scope }) => textFinding(scope?.value ?? "", 128),
      ),
    ],
  },
  ...cause<RevokeSubjectSessionsRequest>(),
});

/** Builds the rules of RevokeTenantSessions, whose `created_before` must not be in the future. */
export function revokeTenantRules(nowMs: () => number): RuleTable<RevokeTenantSessionsRequest> {
  return rulesOf<RevokeTenantSessionsRequest>({
    tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_BYTES)],
    clientId: [identifier("client_id", (m) => m.clientId, NAME_BYTES)],
    createdBefore: [pastInstant("created_before", (m) => m.createdBefore, nowMs)],
    // Both true and false are valid.
    dryRun: [],
    ...cause<RevokeTenantSessionsRequest>(),
  });
}

export const BATCH_REVOKE_RULES = rulesOf<BatchRevokeSessionsRequest>({
  sessionIds: [
    itemCount("session_ids", (m) => m.sessionIds, REVOKED_IDS_MAX),
    withFinding(
      plain("session_ids", `a list of session ids (${SESSION_ID_FORMAT})`, (m) =>
        m.sessionIds.every((id) => parseSessionId(id) !== undefined),
      ),
      (m) => {
        const index = m.sessionIds.findIndex((id) => parseSessionId(id) === undefined);
        return `the entry at index ${index} is malformed; correct or remove it`;
      },
    ),
  ],
  tenantId: [identifier("tenant_id", (m) => m.tenantId, NAME_BYTES)],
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

interface Caused extends AdminCause {
  readonly initiatingEntity: InitiatingEntity;
}

/** The shared rules of admin revocations, which have no `initiating_entity` field. */
export function adminCause<Message extends AdminCause>(): FieldsOf<AdminCause, Message> {
  return {
    reason: [knownEnum("reason", (m) => m.reason, RevocationReason)],
    reasonAdmin: [freeText("reason_admin", (m) => m.reasonAdmin, SENTENCE_BYTES)],
    reasonUser: [freeText("reason_user", (m) => m.reasonUser, SENTENCE_BYTES)],
    propagation: [knownEnum("propagation", (m) => m.propagation, Propagation)],
    requestId: [requestId((m) => m.requestId)],
  };
}

function cause<Message extends Caused>(): FieldsOf<Caused, Message> {
  return {
    ...adminCause<Message>(),
    initiatingEntity: [knownEnum("initiating_entity", (m) => m.initiatingEntity, InitiatingEntity)],
  };
}
