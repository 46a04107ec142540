import {
  type Audience,
  type Revision as WireRevision,
  type ValidateSessionRequest,
  TouchMode,
} from "@coatcheck/proto";

import type { Caller } from "../../configuration/callers/caller.ts";
import { floorMillis, fromWireRevision } from "../../session/codec/convert.ts";
import { parseDelegation, type ParsedDelegation } from "../../session/delegation-token.ts";
import type { ValidationOutcome } from "../../session/outcome.ts";
import { partitionOf } from "../../session/partition.ts";
import { parseToken, tokenDigest } from "../../session/token.ts";
import { decryptRecord } from "../../store/codec/encrypted-data.ts";
import { sessionOf } from "../../store/codec/session-codec.ts";
import type { ValidateCommand, ValidateReply } from "../../store/commands/validate-session.ts";
import { tenantsToWatch } from "../auth/authorization.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules, invalidField } from "../validation/field-rules.ts";
import { VALIDATE_RULES } from "../validation/session-rules.ts";
import {
  encodeFollowedSessionReply,
  encodeRejection,
  encodeValidateReply,
  withDelegations,
} from "../wire/validate-reply.ts";
import type { Verified } from "./delegation-signer.ts";
import { issueHeaderTokens } from "./issue-delegation.ts";
import type { SessionContext } from "./session-context.ts";

/** A store command. With a delegation token, it has no credential until that token is verified. */
export interface ParsedValidation extends ValidateCommand {
  readonly delegation?: ParsedDelegation;
  readonly wantsProof?: boolean | undefined;
  readonly tokenProof?: string | undefined;
  readonly headerAudiences: readonly Audience[];
  /** Set once the delegation token or the proof is verified. */
  readonly verified?: Verified;
}

/** Validates one token and returns an encoded `ValidateSessionResponse`. */
export async function validateSession(
  context: SessionContext,
  request: ValidateSessionRequest,
  call: Pick<AdmittedCall, "caller" | "callerKey" | "origin">,
): Promise<Buffer> {
  let command = parseValidateRequest(request);
  if (command === undefined) {
    return malformedTokenResponse(context, request);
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
  parsed: ParsedValidation,
  call: Pick<AdmittedCall, "caller" | "callerKey" | "origin">,
): Promise<Buffer> {
  let command = withProof(context, parsed, call.caller);
  const { delegation, tenantId } = parsed;
  // If `findTenant` found no session, the store rejects the command with a revision (P-55).
  if (delegation !== undefined && tenantId !== "") {
    const verified = context.delegationSigner.verify(delegation, tenantId, call.caller);
    if (typeof verified === "string") return reject(context, verified);
    command = asVerified(parsed, verified);
  }
  const reply = await context.store.validate(command);
  // A missing followed or delegated session is no guess at a session's secret. Also, after an outage
  // a service's open connections and jobs would use up its quota of unknown tokens.
  if (reply.outcome === "not-found" && command.tokenDigest !== "") {
    await context.rateLimits.countMiss({
      caller: call.callerKey,
      sessionId: command.sessionId,
    });
  }
  if (reply.outcome === "binding-mismatch") context.onMismatch(call.origin, command);
  const { caller } = call;
  const response = countAndEncode(context, command, { reply, caller });
  const { headerAudiences } = command;
  if (headerAudiences.length === 0) return response;
  const { outcome, record } = reply;
  // A session id or a delegation token must not buy a new token, so only a digest counts (P-175).
  if (outcome !== "valid" || record === undefined || command.tokenDigest === "") return response;
  const session = { reply, record, tenantId, caller };
  return withDelegations(response, await issueHeaderTokens(context, session, headerAudiences));
}

/** Checks a token with a genuine proof by its family, and any other token as usual (P-154). */
export function withProof(
  { delegationSigner }: SessionContext,
  command: ParsedValidation,
  caller: Caller,
): ParsedValidation {
  const { tokenProof: proof } = command;
  const verified =
    proof === undefined ? undefined : delegationSigner.verifyProof(command, proof, caller);
  return verified === undefined ? command : asVerified(command, verified);
}

function asVerified(command: ParsedValidation, verified: Verified): ParsedValidation {
  const { tokenFamily } = verified;
  return { ...command, tokenDigest: "", tokenFamily, touch: false, binding: undefined, verified };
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
export function parseValidateRequest(
  request: ValidateSessionRequest,
): ParsedValidation | undefined {
  enforceRules(VALIDATE_RULES, request);
  const { followed, token, delegationToken } = request;
  if (delegationToken !== "") {
    const delegation = parseDelegation(delegationToken);
    if (delegation === undefined) return undefined;
    const command = toCommand(request, { sessionId: delegation.sessionId, tokenDigest: "" });
    return { ...command, delegation };
  }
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
  command: ParsedValidation,
  { reply: storeReply, caller }: { readonly reply: ValidateReply; readonly caller: Caller },
): Buffer {
  const { tokenFamily, verified } = command;
  const isFollowed = tokenFamily !== undefined && verified === undefined;
  const reply = isFollowed ? storeReply : withDecryptedData(context, command, storeReply);
  context.counters.countOutcome(reply.outcome);
  const { maxStalenessMs } = context.incidents;
  if (isFollowed) return encodeFollowedSessionReply(reply, maxStalenessMs);
  const provenFamily = command.wantsProof === true && !verified ? reply.tokenFamily : undefined;
  return encodeValidateReply(reply, {
    maxStalenessMs,
    verified,
    tokenProof: provenFamily && context.delegationSigner.prove(command, provenFamily, caller),
    cacheable:
      context.incidents.allowsCaching &&
      command.audienceClientIds.length === 0 &&
      command.binding === undefined &&
      command.requirements === undefined,
  });
}

/** Decrypts the attributes for the response. */
function withDecryptedData(
  { keyring }: SessionContext,
  command: ValidateCommand,
  reply: ValidateReply,
): ValidateReply {
  if (reply.record === undefined) return reply;
  const record = decryptRecord(keyring, reply.record, command.tenantId);
  return record === reply.record ? reply : { ...reply, record };
}

/** Rejects a malformed token. For a delegation token, MALFORMED would mean unchecked (P-149). */
export function malformedTokenResponse(
  context: SessionContext,
  { delegationToken }: ValidateSessionRequest,
): Buffer {
  return reject(context, delegationToken === "" ? "malformed" : "not-found");
}

function reject(context: SessionContext, outcome: ValidationOutcome): Buffer {
  context.counters.countOutcome(outcome);
  return encodeRejection(outcome, context.incidents.maxStalenessMs);
}

function toCommand(
  request: ValidateSessionRequest,
  credential: Pick<ValidateCommand, "sessionId" | "tokenDigest" | "tokenFamily">,
): ParsedValidation {
  const { binding, requirements, minRevision } = request;
  requireSamePartition("min_revision", minRevision, credential.sessionId);
  // Copy each field explicitly, because a spread would take longer than the rest of this handler.
  return {
    sessionId: credential.sessionId,
    tokenDigest: credential.tokenDigest,
    tokenFamily: credential.tokenFamily,
    wantsProof: request.wantsProof,
    tokenProof: request.tokenProof,
    headerAudiences: request.headerAudiences,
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
