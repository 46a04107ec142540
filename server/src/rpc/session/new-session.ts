import { randomInt } from "node:crypto";

import type { CreateSessionRequest } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.ts";
import { internalError, RpcError } from "../../calls/status.ts";
import { millisToDuration, toWireBindingPolicy } from "../../session/codec/convert.ts";
import {
  hashParts,
  labelDigest,
  PARTITION_COUNT,
  partitionShare,
  subjectPartition,
} from "../../session/partition.ts";
import { exemptPolicies } from "../../session/rules/session-limit.ts";
import { tokenDigest } from "../../session/token.ts";
import {
  encodePrivateData,
  encodeSessionData,
  type SessionData,
  toStatedAuthentication,
} from "../../store/codec/session-codec.ts";
import type { CreateCommand, CreateResult } from "../../store/commands/create-session.ts";
import { routineShare } from "../../store/memory-order.ts";
import { refuseReusedId, requestSuperseded } from "../common/idempotency.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { changeAttributes, changePrivateAttributes } from "./attribute-changes.ts";
import { subjectUpdateConflict } from "./base-version.ts";
import type { EffectivePolicy } from "./effective-policy.ts";
import type { Continued } from "./login-markers.ts";
import type { SessionContext } from "./session-context.ts";

/** The parts of a new session that differ between creation, login, recovery and import. */
export interface NewSession extends Pick<
  CreateCommand,
  | "tokenDigest"
  | "request"
  | "audit"
  | "claim"
  | "recovers"
  | "succeeds"
  | "continues"
  | "imported"
  | "checkedThrough"
> {
  readonly policy: EffectivePolicy;
  readonly data: Omit<SessionData, "bindingPolicy" | "maxIdleTimeout" | "subjectUpdateVersion">;
  /** The name by which LookupSessions finds the session. Empty or undefined for none. */
  readonly label?: string | undefined;
  /** The marker from BeginLogin. Empty or undefined for none. */
  readonly loginMarker?: string | undefined;
  readonly loginStart?: CreateSessionRequest["loginStart"];
  readonly continued?: Continued | undefined;
  readonly privateAttributes: ReadonlyMap<string, string>;
  readonly nonce: Buffer;
  /** Undefined if the session cannot be recovered. Only its digest is stored. */
  readonly recoveryToken: string | undefined;
}

/** A successful creation, or an idempotent retry of one. */
export type Created = Extract<CreateResult, { kind: "created" }>;

/** Assembles a session and stores it, subject to its policy and its tenant's session cap. */
export async function storeNewSession(
  context: SessionContext,
  session: NewSession,
  call: Pick<AdmittedCall, "isAwaited">,
): Promise<CreateResult> {
  const { data, privateAttributes, policy, recoveryToken, label = "", loginMarker = "" } = session;
  const { maxIdleTimeoutMs } = policy;
  const command: CreateCommand = {
    sessionId: data.sessionId,
    tenantId: data.tenantId,
    subject: data.subject,
    clientId: data.clientId,
    device: {
      id: data.device?.id ?? "",
      ipAddress: data.device?.ipAddress ?? "",
      userAgent: data.device?.userAgent ?? "",
    },
    policy,
    policyName: data.policy,
    exemptPolicies: data.subject === "" ? undefined : exemptPolicies(context.policies, policy),
    maxIdleTimeoutMs,
    labelDigest: label === "" ? undefined : labelDigest(data, label),
    authentication: toStatedAuthentication(data, context.clock.wallMs()),
    data: encodeSessionData(
      Object.assign({}, data, {
        bindingPolicy: toWireBindingPolicy(policy.binding),
        // The versions of a recovered session start again.
        subjectUpdateVersion: undefined,
        // This copy is only for display, because an older instance drops it when it changes the data.
        maxIdleTimeout:
          maxIdleTimeoutMs === undefined ? undefined : millisToDuration(maxIdleTimeoutMs),
      }),
    ),
    privateData:
      privateAttributes.size > 0 ? encodePrivateData(data.tenantId, privateAttributes) : undefined,
    tokenDigest: session.tokenDigest,
    nonce: session.nonce.toString("hex"),
    recoveryDigest: recoveryToken === undefined ? undefined : tokenDigest(recoveryToken),
    request: session.request,
    claim: session.claim,
    recovers: session.recovers,
    succeeds: session.succeeds,
    continues: session.continues,
    imported: session.imported,
    checkedThrough: session.checkedThrough,
    tenantSessionsMax: tenantSessionsMax(context, data),
    eventId: randomBase62(22),
    audit: session.audit,
  };
  const { continued, loginStart } = session;
  if (loginMarker === "" && !continued && !loginStart)
    return await context.store.create(command, () => call.isAwaited());
  const login = { ...command, marker: loginMarker, start: loginStart, continued };
  return await context.loginMarkers.admit(login, (checkedThrough) =>
    context.store.create({ ...command, checkedThrough }, () => call.isAwaited()),
  );
}

/** Returns the tenant's limit on live sessions, of which anonymous sessions leave a part to logins. */
function tenantSessionsMax(
  context: SessionContext,
  { tenantId, subject }: NewSession["data"],
): number | undefined {
  const max = context.tenantRules(tenantId)?.maxLiveSessions;
  if (max === undefined || subject !== "") return max;
  return PARTITION_COUNT * routineShare(partitionShare(max));
}

/** Throws if the attributes or private attributes of a creation break a rule of its policy. */
export function checkAttributes(
  context: SessionContext,
  { policy, subject, attributes, privateAttributes }: CreateSessionRequest,
): void {
  changeAttributes(context, { policy, subject, field: "attributes", set: attributes });
  if (privateAttributes.size === 0) return;
  changePrivateAttributes(context, {
    policy,
    field: "private_attributes",
    set: privateAttributes,
  });
}

/** Updates the counters for a new session and its evictions, unless the call was a retry. */
export function countCreation(
  { counters }: SessionContext,
  { repeated, surplus, evicted }: Created,
): void {
  if (repeated) return;
  counters.countCreated();
  counters.countRevoked("limit-exceeded", surplus + evicted.length);
}

/** Returns the result if this or an earlier attempt created the session, and throws otherwise. */
export function refuseUnlessCreated(outcome: CreateResult): Created {
  const result = refuseReusedId(outcome);
  switch (result.kind) {
    case "created":
      return result;
    case "limit-reached":
      throw new RpcError(
        "SESSION_LIMIT_REACHED",
        "The subject has reached the policy's max_sessions_per_subject (active sessions: " +
          `${result.liveSessions}); revoke one, then retry`,
        {
          metadata: { live_sessions: String(result.liveSessions) },
        },
      );
    case "device-full":
      throw new RpcError(
        "SESSION_LIMIT_REACHED",
        "The subject's device has reached the policy's max_sessions_per_device (active " +
          `sessions: ${result.liveSessions}); revoke one, then retry`,
        {
          metadata: {
            live_sessions: String(result.liveSessions),
            limit: "max_sessions_per_device",
          },
        },
      );
    case "tenant-full":
      throw new RpcError(
        "TENANT_LIMIT_REACHED",
        "The tenant has reached its max_live_sessions, or 90 % of it for an anonymous session; " +
          "retry after some sessions end, or raise the limit",
      );
    case "version-conflict":
      throw subjectUpdateConflict();
    case "barred":
      throw new RpcError(
        "SESSION_NOT_LIVE",
        "The login was refused because the session that it continues has been revoked; check " +
          "the credentials again, and name no predecessor",
        { metadata: { login_marker: "revoked" } },
      );
    // Only a recovery gets this result, because a login and an import handle it themselves.
    case "outdated":
      throw new RpcError("BEHIND", "The session was changed while it was being recovered; retry");
    case "superseded":
    // Only a login and an import make a claim, and they handle this result themselves.
    case "claimed":
      throw requestSuperseded(result.sessionId);
    // Only a recovery can get this result, and it handles the result itself.
    case "unrecoverable":
      throw internalError();
  }
}

/**
 * Chooses the partition of a new session. An anonymous session has no subject to hash, so its
 * request id is hashed instead. A retry then reaches the partition with its idempotency record.
 */
export function partitionFor(request: CreateSessionRequest): number {
  if (request.subject !== "") {
    return subjectPartition(request.tenantId, request.subject);
  }
  return request.requestId === ""
    ? randomInt(PARTITION_COUNT)
    : (hashParts(request.tenantId, request.requestId)[0] ?? 0) & (PARTITION_COUNT - 1);
}

/** The request fields that control the creation but are not stored as session data. */
type ControlField =
  | "requestId"
  | "retrySecret"
  | "lifetime"
  | "privateAttributes"
  | "label"
  | "loginMarker"
  | "loginStart"
  | "predecessor";

type UnmappedField = Exclude<keyof CreateSessionRequest, keyof SessionData | ControlField>;

/** Causes a compile error if a request field is in neither `SessionData` nor `ControlField`. */
type DataOfRequest = [UnmappedField] extends [never]
  ? NewSession["data"]
  : { readonly "unmapped field": UnmappedField };

export function sessionDataOf(
  sessionId: string,
  request: CreateSessionRequest,
  replacesSessionId = "",
): DataOfRequest {
  return {
    sessionId,
    tenantId: request.tenantId,
    subject: request.subject,
    authenticatedAt: request.authenticatedAt,
    policy: request.policy,
    clientId: request.clientId,
    origin: request.origin,
    device: request.device,
    aal: request.aal,
    amr: request.amr,
    actor: request.actor,
    attributes: request.attributes,
    provider: request.provider,
    replacesSessionId,
  };
}
