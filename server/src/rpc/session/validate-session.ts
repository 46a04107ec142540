import {
  type Revision as WireRevision,
  type ValidateSessionRequest,
  TouchMode,
} from "@coatcheck/proto";

import { floorMillis, fromWireRevision } from "../../session/codec/convert.js";
import { partitionOf } from "../../session/partition.js";
import { parseToken, tokenDigest } from "../../session/token.js";
import { decryptRecord } from "../../store/codec/encrypted-data.js";
import { sessionOf } from "../../store/codec/session-codec.js";
import type { ValidateCommand, ValidateReply } from "../../store/commands/validate-session.js";
import { tenantsToWatch } from "../auth/authorization.js";
import type { AdmittedCall } from "../pipeline/admitted-call.js";
import { enforceRules, invalidField } from "../validation/field-rules.js";
import { VALIDATE_RULES } from "../validation/session-rules.js";
import {
  encodeFollowedSessionReply,
  encodeMalformedReply,
  encodeValidateReply,
} from "../wire/validate-reply.js";
import type { SessionContext } from "./session-context.js";

/** Validates one token and returns an encoded `ValidateSessionResponse`. */
export async function validateSession(
  context: SessionContext,
  request: ValidateSessionRequest,
  call: Pick<AdmittedCall, "caller" | "callerKey" | "origin">,
): Promise<Buffer> {
  let command = parseValidateRequest(request);
  if (command === undefined) {
    return malformedTokenResponse(context);
  }
  if (request.anyTenant !== undefined) {
    const tenantIds = tenantsToWatch(call.caller, request.anyTenant.tenantIds);
    command = { ...command, tenantId: await findTenant(context, command, tenantIds) };
  }
  return await validateInStore(context, command, call);
}

/** Validates one token in the store, counts the outcome and encodes the response. */
export async function validateInStore(
  context: SessionContext,
  command: ValidateCommand,
  call: Pick<AdmittedCall, "callerKey" | "origin">,
): Promise<Buffer> {
  const reply = await context.store.validate(command);
  // A missing followed session does not count as a guess, because the request has no secret. Also,
  // after an outage a service's open connections would use up its quota of unknown tokens.
  if (reply.outcome === "not-found" && command.tokenFamily === undefined) {
    await context.rateLimits.countMiss({
      caller: call.callerKey,
      sessionId: command.sessionId,
    });
  }
  if (reply.outcome === "binding-mismatch") context.onMismatch(call.origin, command);
  return countAndEncode(context, command, reply);
}

/**
 * Returns the session's tenant if it is in `tenantIds` (undefined means any tenant). Otherwise it
 * returns an empty string, which matches no session. A session's tenant never changes, so this read
 * need not be atomic with the validation.
 */
async function findTenant(
  context: SessionContext,
  { sessionId }: ValidateCommand,
  tenantIds: readonly string[] | undefined,
): Promise<string> {
  const record = await context.store.read(sessionId, tenantIds && { tenantIds }, {
    decrypt: false,
  });
  return record === undefined ? "" : sessionOf(record).tenantId;
}

/**
 * Builds the store command for a request. Returns undefined if the token has the wrong format or
 * checksum, so a malformed token causes no I/O (S-03).
 */
export function parseValidateRequest(request: ValidateSessionRequest): ValidateCommand | undefined {
  enforceRules(VALIDATE_RULES, request);
  const { followed, token } = request;
  if (followed?.tokenFamily !== undefined) {
    const { sessionId, tokenFamily } = followed;
    requireSamePartition("followed.token_family", tokenFamily, sessionId);
    return toCommand(request, {
      sessionId,
      tokenDigest: "",
      tokenFamily: fromWireRevision(tokenFamily),
    });
  }
  const parsedToken = parseToken(token);
  return (
    parsedToken &&
    toCommand(request, { sessionId: parsedToken.sessionId, tokenDigest: tokenDigest(token) })
  );
}

/** Counts the validation outcome and encodes the response. */
function countAndEncode(
  context: SessionContext,
  command: ValidateCommand,
  storeReply: ValidateReply,
): Buffer {
  const reply = withDecryptedData(context, command, storeReply);
  context.counters.countOutcome(reply.outcome);
  const { maxStalenessMs } = context.incidents;
  if (command.tokenFamily !== undefined) return encodeFollowedSessionReply(reply, maxStalenessMs);
  return encodeValidateReply(reply, {
    maxStalenessMs,
    cacheable:
      context.incidents.allowsCaching &&
      command.audienceClientIds.length === 0 &&
      command.binding === undefined &&
      command.requirements === undefined,
  });
}

/** Decrypts the attributes for the response. A response for a followed session has none. */
function withDecryptedData(
  { keyring }: SessionContext,
  command: ValidateCommand,
  reply: ValidateReply,
): ValidateReply {
  if (reply.record === undefined || command.tokenFamily !== undefined) return reply;
  const record = decryptRecord(keyring, reply.record, command.tenantId);
  return record === reply.record ? reply : { ...reply, record };
}

/** Counts a malformed token and encodes the response. */
export function malformedTokenResponse(context: SessionContext): Buffer {
  context.counters.countOutcome("malformed");
  return encodeMalformedReply(context.incidents.maxStalenessMs);
}

function toCommand(
  request: ValidateSessionRequest,
  credential: Pick<ValidateCommand, "sessionId" | "tokenDigest" | "tokenFamily">,
): ValidateCommand {
  const { binding, requirements, minRevision } = request;
  requireSamePartition("min_revision", minRevision, credential.sessionId);
  // Copy each field explicitly, because a spread would take longer than the rest of this handler.
  return {
    sessionId: credential.sessionId,
    tokenDigest: credential.tokenDigest,
    tokenFamily: credential.tokenFamily,
    tenantId: request.tenantId,
    touch: request.touch !== TouchMode.PEEK,
    audienceClientIds: request.audienceClientIds,
    binding,
    requirements:
      requirements === undefined
        ? undefined
        : {
            minAal: requirements.minAal,
            maxAuthAgeMs:
              requirements.maxAuthAge === undefined
                ? undefined
                : floorMillis(requirements.maxAuthAge),
            requiredAmr: requirements.requiredAmr,
          },
    minRevision: minRevision === undefined ? undefined : fromWireRevision(minRevision),
  };
}

/** Rejects a revision from another partition, which cannot be compared with the session's. */
function requireSamePartition(
  field: string,
  revision: WireRevision | undefined,
  sessionId: string,
): void {
  if (revision !== undefined && revision.partition !== partitionOf(sessionId)) {
    throw invalidField(`${field}.partition`, "equal to the session's partition");
  }
}
