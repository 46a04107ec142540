import {
  type ExchangeSessionRequest,
  type ExchangeSessionResponse,
  RotateSessionRequest,
} from "@coatcheck/proto";

import {
  exchangeMapping,
  foreignDigest,
  foreignSecret,
  VOID_MAPPING,
} from "../../session/foreign-id.ts";
import { partitionOf } from "../../session/partition.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { refuse, type RequestedRotation } from "../session/requested-rotation.ts";
import { rotateInPlace } from "../session/rotate-in-place.ts";
import type { SessionContext } from "../session/session-context.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { EXCHANGE_RULES } from "../validation/migration-rules.ts";

/**
 * Exchanges an old session id for the imported session's first token. The import mapping only
 * locates the session, and a token rotation decides whether the exchange succeeds. The rotation is
 * PERIODIC because a browser may send several requests with its old cookie before the first
 * response arrives, and all of them must get the same token.
 */
export async function exchangeSession(
  context: SessionContext,
  request: ExchangeSessionRequest,
  call: AdmittedCall,
): Promise<ExchangeSessionResponse> {
  enforceRules(EXCHANGE_RULES, request);
  const mapping = exchangeMapping(request);
  const sessionId = (await context.store.upsertImportMapping(mapping)) ?? VOID_MAPPING;
  if (sessionId === VOID_MAPPING) {
    await context.rateLimits.countMiss({
      caller: call.callerKey,
      sessionId: mapping.mappingKey,
    });
    return { sessionId, rotation: refuse("not-found", undefined) };
  }
  const { tenantId, requestId } = request;
  const rotation: RequestedRotation = {
    request: RotateSessionRequest.create({ tenantId, requestId }),
    trigger: "periodic",
    presented: { sessionId, partition: partitionOf(sessionId), secret: foreignSecret(request) },
    presentedDigest: foreignDigest(request),
    harmlessIfLate: request.harmlessIfLate,
  };
  return { sessionId, rotation: await rotateInPlace(context, rotation, call) };
}
