import { randomBytes, randomInt } from "node:crypto";

import { type CreateSessionResponse, CreateSessionRequest } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.js";
import { hashParts, PARTITION_COUNT, subjectPartition } from "../../session/partition.js";
import type { SessionPolicy } from "../../session/policy.js";
import {
  deriveRecoverySecret,
  deriveSecret,
  formatRecoveryToken,
  formatToken,
  mintSessionId,
  randomSecret,
  tokenDigest,
} from "../../session/token.js";
import type { CreateCommand, CreateResult } from "../../store/commands/create-session.js";
import type { CallContext } from "../calls/call-context.js";
import { refuseReusedId, requestRecord, requestSuperseded } from "../calls/repeatable-call.js";
import { refuseDeniedNames } from "../rules/attribute-names.js";
import { toWireBindingPolicy, toWireRevision } from "../wire/convert.js";
import {
  statedFacts,
  encodeFacts,
  type Facts,
  sessionOf,
  sortedAttributes,
} from "../wire/session-codec.js";
import { RpcError } from "../wire/status.js";
import {
  policyNameOf,
  type SessionEnvironment,
  refuseWhileStopped,
} from "./session-environment.js";
import { termsOf } from "./terms.js";

/*
 * CreateSession, and the reason that a repeat of it is safe.
 *
 * A caller that got no answer does not know if it has a session. It repeats
 * the call with the same request id, perhaps at another replica, perhaps while
 * the first attempt is still on its way and arrives later. Every attempt mints
 * its own id and nonce; the store keeps those of the attempt that came first and
 * hands them to all others. The token is then derived from the caller's own
 * retry secret and that nonce, so that all attempts return the same token
 * although nobody stored it. Whoever does not know the retry secret derives
 * another token, its digest is not the stored one, and the call is refused.
 */

/** The tokens of a new session. */
interface Issue {
  readonly token: string;
  readonly recoveryToken: string | undefined;
}

/** Creates a session, or hands a repeat the session of the first attempt. */
export async function createSession(
  environment: SessionEnvironment,
  request: CreateSessionRequest,
  context: CallContext,
): Promise<CreateSessionResponse> {
  refuseWhileStopped(environment);
  refuseDeniedNames("attributes", request.attributes, environment.deniedAttributes);
  const named = { ...request, policy: policyNameOf(request.policy) };
  const { tenantId, subject } = request;
  const policy = termsOf(environment, named);
  await environment.rates.admitCreate({ caller: context.callerKey, tenantId, subject });
  const command = buildCommand(named, policy, environment);
  const result = refuseUnlessCreated(
    await environment.store.create(
      Object.assign(command.command, {
        tenantSessionsMax: environment.tenantRules(tenantId)?.maxLiveSessions,
        audit: { ...context.origin, origin: request.origin },
      }),
      () => context.isAwaited(),
    ),
  );

  const issue = result.repeated
    ? recall(result, request.retrySecret, policy)
    : { token: command.token, recoveryToken: command.recoveryToken };
  if (issue === undefined) {
    throw requestSuperseded(result.sessionId);
  }
  countCreation(environment, result);
  if (!result.repeated) {
    const { sessionId } = result;
    const fields = { sessionId, tenantId, origin: request.origin, caller: context.caller.name };
    environment.log.debug(fields, "a session was created");
  }
  return {
    session: sessionOf(result.record),
    token: issue.token,
    recoveryToken: issue.recoveryToken ?? "",
    evicted: [...result.evicted],
    revision: toWireRevision(result.revision),
  };
}

/** Counts a session that was created, and those that ended for it. A repeat did neither. */
export function countCreation(
  { counters }: SessionEnvironment,
  { repeated, surplus, evicted }: Extract<CreateResult, { kind: "created" }>,
): void {
  if (repeated) return;
  counters.countCreated();
  counters.countEvents(surplus + evicted.length);
  counters.countEnded("limit-exceeded", surplus + evicted.length);
}

/** Hands on the creation that happened, now or before; every other result is a failed call. */
export function refuseUnlessCreated(
  outcome: CreateResult,
): Extract<CreateResult, { kind: "created" }> {
  const result = refuseReusedId(outcome);
  switch (result.kind) {
    case "created":
      return result;
    case "limit-reached":
      throw new RpcError("SESSION_LIMIT_REACHED", "The subject is at its session limit", {
        metadata: { live_sessions: String(result.liveSessions) },
      });
    case "device-full":
      throw new RpcError("SESSION_LIMIT_REACHED", "The subject's device is at its session limit", {
        metadata: { live_sessions: String(result.liveSessions), limit: "max_sessions_per_device" },
      });
    case "tenant-full":
      throw new RpcError("TENANT_LIMIT_REACHED", "The tenant is at its cap on live sessions");
    case "superseded":
    // Only a login and an import make a claim, and they handle this result themselves.
    case "claimed":
      throw requestSuperseded(result.sessionId);
    // Only a recovery is refused so, and answers it itself.
    case "unrecoverable":
      throw new RpcError("INTERNAL", "The authority failed to answer; its log has the cause");
  }
}

/** The fields of the device that the store compares at every validation. */
export function deviceOf(facts: Facts): CreateCommand["device"] {
  return {
    id: facts.device?.id ?? "",
    ipAddress: facts.device?.ipAddress ?? "",
    userAgent: facts.device?.userAgent ?? "",
  };
}

/** Makes the store's command for a new session, and its tokens. */
export function buildCommand(
  request: CreateSessionRequest,
  policy: SessionPolicy,
  { clock, keyring }: SessionEnvironment,
): Issue & { readonly command: CreateCommand } {
  const sessionId = mintSessionId(partitionFor(request));
  const nonce = randomBytes(32);
  const issue = issueTokens(sessionId, nonce, { retrySecret: request.retrySecret, policy });
  const facts = factsOf(sessionId, request, policy);
  return {
    token: issue.token,
    recoveryToken: issue.recoveryToken,
    command: {
      sessionId,
      tenantId: request.tenantId,
      subject: request.subject,
      clientId: request.clientId,
      device: deviceOf(facts),
      policy,
      checked: statedFacts(facts, clock.wallMs()),
      facts: encodeFacts(facts),
      tokenDigest: tokenDigest(issue.token),
      nonce: nonce.toString("hex"),
      recoveryDigest: digestOf(issue.recoveryToken),
      request: requestRecord({
        method: "CreateSession",
        scope: [request.tenantId],
        requestId: request.requestId,
        effect: [argumentsOf(request)],
        isSalted: keyring.writeKey !== undefined && request.attributes.size > 0,
      }),
      eventId: randomBase62(22),
    },
  };
}

/** The digest of a token that may not exist. */
function digestOf(token: string | undefined): string | undefined {
  return token === undefined ? undefined : tokenDigest(token);
}

/**
 * Chooses the partition of a new session. An anonymous one has no subject to hash. Its request id
 * takes the subject's place, so that a repeat comes to the partition where its record is.
 */
export function partitionFor(request: CreateSessionRequest): number {
  if (request.subject !== "") {
    return subjectPartition(request.tenantId, request.subject);
  }
  return request.requestId === ""
    ? randomInt(PARTITION_COUNT)
    : (hashParts(request.tenantId, request.requestId)[0] ?? 0) & (PARTITION_COUNT - 1);
}

function issueTokens(
  sessionId: string,
  nonce: Buffer,
  { retrySecret, policy }: { readonly retrySecret: Buffer; readonly policy: SessionPolicy },
): Issue {
  const isDerived = retrySecret.length > 0;
  const source = { key: retrySecret, nonce };
  const secret = isDerived ? deriveSecret(source) : randomSecret();
  if (policy.recoveryWindowMs === 0) {
    return { token: formatToken(sessionId, secret), recoveryToken: undefined };
  }
  const recoverySecret = isDerived ? deriveRecoverySecret(source) : randomSecret();
  return {
    token: formatToken(sessionId, secret),
    recoveryToken: formatRecoveryToken(sessionId, recoverySecret),
  };
}

/** The first attempt's tokens, or undefined where this caller cannot derive them. */
function recall(
  result: Extract<CreateResult, { kind: "created" }>,
  retrySecret: Buffer,
  policy: SessionPolicy,
): Issue | undefined {
  if (retrySecret.length === 0) {
    return undefined;
  }
  const nonce = Buffer.from(result.nonce, "hex");
  const issue = issueTokens(result.sessionId, nonce, { retrySecret, policy });
  return tokenDigest(issue.token) === result.tokenDigest ? issue : undefined;
}

/** The fields of a request that are no facts: they say how to create, not what. */
type NoFact = "requestId" | "retrySecret" | "lifetime";

type Unmapped = Exclude<keyof CreateSessionRequest, keyof Facts | NoFact>;

/** `Facts`, unless a request has a field that is neither a fact nor said to be none. */
type FactsOfRequest = [Unmapped] extends [never] ? Facts : { readonly "no fact": Unmapped };

function factsOf(
  sessionId: string,
  request: CreateSessionRequest,
  policy: SessionPolicy,
): FactsOfRequest {
  return {
    sessionId,
    tenantId: request.tenantId,
    subject: request.subject,
    authenticatedAt: request.authenticatedAt,
    policy: request.policy,
    clientId: request.clientId,
    origin: request.origin,
    device: request.device,
    bindingPolicy: toWireBindingPolicy(policy.binding),
    aal: request.aal,
    amr: request.amr,
    actor: request.actor,
    attributes: request.attributes,
    replacesSessionId: "",
  };
}

/** Encodes all that decides the effect. The retry secret does not: it only names the asker. */
function argumentsOf(request: CreateSessionRequest): Buffer {
  const deciding: CreateSessionRequest = {
    ...request,
    attributes: sortedAttributes(request.attributes),
    requestId: "",
    retrySecret: Buffer.alloc(0),
  };
  return Buffer.from(CreateSessionRequest.encode(deciding).finish());
}
