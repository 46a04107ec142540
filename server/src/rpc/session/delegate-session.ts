import {
  type DelegateSessionRequest,
  DelegateSessionResponse,
  TouchMode,
  ValidateSessionRequest,
} from "@coatcheck/proto";

import {
  floorMillis,
  millisToDuration,
  toWireEnd,
  toWireOutcome,
} from "../../session/codec/convert.js";
import type { AdmittedCall } from "../pipeline/admitted-call.js";
import { enforceRules, invalidField } from "../validation/field-rules.js";
import { DELEGATE_RULES } from "../validation/session-rules.js";
import type { SessionContext } from "./session-context.js";
import { parseValidateRequest } from "./validate-session.js";

/** Exchanges a valid session token for a delegation token (P-147). */
export async function delegateSession(
  context: SessionContext,
  request: DelegateSessionRequest,
  { callerKey }: AdmittedCall,
): Promise<DelegateSessionResponse> {
  enforceRules(DELEGATE_RULES, request);
  const { tenantId, token, audience, lifetime } = request;
  const command = parseValidateRequest(
    ValidateSessionRequest.create({ tenantId, token, touch: TouchMode.PEEK }),
  );
  if (command === undefined)
    return DelegateSessionResponse.create({ outcome: toWireOutcome("malformed") });
  const { sessionId } = command;
  const { outcome, end, tokenFamily } = await context.store.validate(command);
  if (outcome === "not-found") await context.rateLimits.countMiss({ caller: callerKey, sessionId });
  const result = { outcome: toWireOutcome(outcome), ended: end && toWireEnd(end) };
  if (outcome !== "valid") return DelegateSessionResponse.create(result);
  if (tokenFamily === undefined) {
    throw invalidField(
      "token",
      "of a session with a token family",
      "an older release issued it; log the user in again, or rotate it with a trigger other than PERIODIC",
    );
  }
  const claims = { sessionId, tokenFamily, audience };
  const signed = context.delegationSigner.sign(claims, tenantId, lifetime && floorMillis(lifetime));
  const validFor = millisToDuration(signed.lifetimeMs);
  return { ...result, delegationToken: signed.token, validFor };
}
