import {
  type DelegateSessionRequest,
  DelegateSessionResponse,
  TouchMode,
  ValidateSessionRequest,
} from "@coatcheck/proto";

import { floorMillis, toWireEnd, toWireOutcome } from "../../session/codec/convert.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { DELEGATE_RULES } from "../validation/session-rules.ts";
import { issueDelegation } from "./issue-delegation.ts";
import type { SessionContext } from "./session-context.ts";
import { parseValidateRequest, withProof } from "./validate-session.ts";

/** Exchanges a valid session token for a delegation token (P-147, P-160). */
export async function delegateSession(
  context: SessionContext,
  request: DelegateSessionRequest,
  { caller, callerKey }: AdmittedCall,
): Promise<DelegateSessionResponse> {
  enforceRules(DELEGATE_RULES, request);
  const { tenantId, token, audience, tokenProof } = request;
  const command = parseValidateRequest(
    ValidateSessionRequest.create({ tenantId, token, tokenProof, touch: TouchMode.PEEK }),
  );
  if (command === undefined)
    return DelegateSessionResponse.create({ outcome: toWireOutcome("malformed") });
  const { sessionId } = command;
  const reply = await context.store.validate(withProof(context, command, caller));
  const { outcome, end, record } = reply;
  if (outcome === "not-found") await context.rateLimits.countMiss({ caller: callerKey, sessionId });
  if (outcome !== "valid" || record === undefined)
    return DelegateSessionResponse.create({
      outcome: toWireOutcome(outcome),
      ended: end && toWireEnd(end),
    });
  const unnamed = request.forHeader === true ? "header" : undefined;
  const lifetime = request.lifetime === undefined ? unnamed : floorMillis(request.lifetime);
  return await issueDelegation(
    context,
    { reply, record, tenantId, caller },
    { audience, lifetime, wantsSignedSession: request.wantsSignedSession === true },
  );
}
