import {
  type Revision as WireRevision,
  type ValidateSessionRequest,
  TouchMode,
} from "@coatcheck/proto";

import { floorMillis, fromWireRevision } from "../../codec/convert.js";
import { opened } from "../../codec/encrypted-facts.js";
import { sessionOf } from "../../codec/session-codec.js";
import { partitionOf } from "../../session/partition.js";
import { parseToken, tokenDigest } from "../../session/token.js";
import type { ValidateCommand, ValidateReply } from "../../store/commands/validate-session.js";
import { tenantsToWatch } from "../admission/authorization.js";
import type { CallContext } from "../calls/call-context.js";
import { enforceRules, invalidField } from "../rules/field-rules.js";
import { VALIDATE_RULES } from "../rules/session-rules.js";
import {
  encodeFollowedReply,
  encodeMalformedReply,
  encodeValidateReply,
} from "../wire/validate-reply.js";
import type { SessionEnvironment } from "./session-environment.js";

/** Answers one token with an encoded `ValidateSessionResponse`. */
export async function validateSession(
  environment: SessionEnvironment,
  request: ValidateSessionRequest,
  context: Pick<CallContext, "caller" | "callerKey" | "origin">,
): Promise<Buffer> {
  let command = readValidate(request);
  if (command === undefined) {
    return answerMalformed(environment);
  }
  if (request.anyTenant !== undefined) {
    const tenantIds = tenantsToWatch(context.caller, request.anyTenant.tenantIds);
    command = { ...command, tenantId: await findTenant(environment, command, tenantIds) };
  }
  return await askStore(environment, command, context);
}

/** Asks the store about one token, counts what it says and encodes the response. */
export async function askStore(
  environment: SessionEnvironment,
  command: ValidateCommand,
  context: Pick<CallContext, "callerKey" | "origin">,
): Promise<Buffer> {
  const reply = await environment.store.validate(command);
  // A followed session that is gone is no guess: it names no secret, and the connections of a
  // service that was away would use up what its users may miss.
  if (reply.outcome === "not-found" && command.tokenFamily === undefined) {
    await environment.rates.countMiss({ caller: context.callerKey, sessionId: command.sessionId });
  }
  if (reply.outcome === "binding-mismatch") environment.onMismatch(context.origin, command);
  return answer(environment, command, reply);
}

/**
 * Finds the tenant of a session among some; undefined: among all. It is for good, so the read
 * need not be one step with the validation. Empty, which no session has, where there is none.
 */
async function findTenant(
  environment: SessionEnvironment,
  { sessionId }: ValidateCommand,
  tenantIds: readonly string[] | undefined,
): Promise<string> {
  const record = await environment.store.read(sessionId, tenantIds && { tenantIds }, {
    decrypt: false,
  });
  return record === undefined ? "" : sessionOf(record).tenantId;
}

/**
 * Makes the store's command for a request; undefined where the text is no token. Its
 * shape and checksum alone tell, before any I/O (S-03).
 */
export function readValidate(request: ValidateSessionRequest): ValidateCommand | undefined {
  enforceRules(VALIDATE_RULES, request);
  const { followed, token } = request;
  if (followed?.tokenFamily !== undefined) {
    const { sessionId, tokenFamily } = followed;
    requirePartition("followed.token_family", tokenFamily, sessionId);
    return toCommand(request, {
      sessionId,
      tokenDigest: "",
      tokenFamily: fromWireRevision(tokenFamily),
    });
  }
  const parsed = parseToken(token);
  return (
    parsed && toCommand(request, { sessionId: parsed.sessionId, tokenDigest: tokenDigest(token) })
  );
}

/** Counts the store's answer and encodes it as a response. */
function answer(
  environment: SessionEnvironment,
  command: ValidateCommand,
  stored: ValidateReply,
): Buffer {
  const reply = withOpenFacts(environment, command, stored);
  environment.counters.countOutcome(reply.outcome);
  const { maxStalenessMs } = environment.incidents;
  if (command.tokenFamily !== undefined) return encodeFollowedReply(reply, maxStalenessMs);
  return encodeValidateReply(reply, {
    maxStalenessMs,
    cacheable:
      environment.incidents.allowsCaching &&
      command.audienceClientIds.length === 0 &&
      command.binding === undefined &&
      command.requirements === undefined,
  });
}

/** Decrypts the attributes that an answer shows. A follower is shown none. */
function withOpenFacts(
  { keyring }: SessionEnvironment,
  command: ValidateCommand,
  reply: ValidateReply,
): ValidateReply {
  if (reply.record === undefined || command.tokenFamily !== undefined) return reply;
  const record = opened(keyring, reply.record, command.tenantId);
  return record === reply.record ? reply : { ...reply, record };
}

/** Counts a text that is no token and encodes the response to it. */
export function answerMalformed(environment: SessionEnvironment): Buffer {
  environment.counters.countOutcome("malformed");
  return encodeMalformedReply(environment.incidents.maxStalenessMs);
}

function toCommand(
  request: ValidateSessionRequest,
  presented: Pick<ValidateCommand, "sessionId" | "tokenDigest" | "tokenFamily">,
): ValidateCommand {
  const { binding, requirements, minRevision } = request;
  requirePartition("min_revision", minRevision, presented.sessionId);
  // Field by field: spreading takes longer than all the rest of a validation here.
  return {
    sessionId: presented.sessionId,
    tokenDigest: presented.tokenDigest,
    tokenFamily: presented.tokenFamily,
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

/** Revisions of two partitions order nothing, so one of another partition has no meaning. */
function requirePartition(
  field: string,
  revision: WireRevision | undefined,
  sessionId: string,
): void {
  if (revision !== undefined && revision.partition !== partitionOf(sessionId)) {
    throw invalidField(`${field}.partition`, "equal to the session's partition");
  }
}
