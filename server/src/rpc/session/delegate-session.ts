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
} from "../../session/codec/convert.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules, invalidField } from "../validation/field-rules.ts";
import { DELEGATE_RULES } from "../validation/session-rules.ts";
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
  const { outcome, end, tokenFamily, record } = reply;
  if (outcome === "not-found") await context.rateLimits.countMiss({ caller: callerKey, sessionId });
  const result = { outcome: toWireOutcome(outcome), ended: end && toWireEnd(end) };
  if (outcome !== "valid" || record === undefined) return DelegateSessionResponse.create(result);
  if (tokenFamily === undefined) {
    throw invalidField(
      "token",
      "of a session with a token family",
      "an older release issued it; log the user in again, or rotate it with a trigger other than PERIODIC",
    );
  }
  const claims = { sessionId, tokenFamily, audience };
  const unnamed = request.forHeader === true ? "header" : undefined;
  const lifetime = request.lifetime === undefined ? unnamed : floorMillis(request.lifetime);
  const terms = { tenantId, caller, lifetime, createdAtMs: record.createdAtMs } as const;
  const signed = context.delegationSigner.sign(claims, terms);
  const signedSession =
    lifetime === "header" && request.wantsSignedSession === true
      ? await context.sessionSigner.sign(reply, { token: signed, tenantId, audience })
      : undefined;
  return {
    ...result,
    delegationToken: signed.token,
    validFor: millisToDuration(signed.validForMs),
    renewIn: lifetime === "header" ? millisToDuration(signed.renewInMs) : undefined,
    delegationKey: signed.key,
    signedSession,
  };
}
