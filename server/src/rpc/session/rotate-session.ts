import type { RotateSessionRequest, RotateSessionResponse } from "@coatcheck/proto";

import { fromWireTrigger } from "../../session/codec/convert.ts";
import { parseToken, tokenDigest } from "../../session/token.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules, invalidField, type RuleTable } from "../validation/field-rules.ts";
import { bindSubject } from "./bind-subject.ts";
import { refuse } from "./requested-rotation.ts";
import { rotateInPlace } from "./rotate-in-place.ts";
import type { SessionContext } from "./session-context.ts";

/**
 * Replaces a session's token. If the request sets `bind_subject` for an anonymous session, a new
 * session is created for that subject. Otherwise the session keeps its id.
 */
export async function rotateSession(
  context: SessionContext,
  rules: RuleTable<RotateSessionRequest>,
  call: { readonly request: RotateSessionRequest; readonly call: AdmittedCall },
): Promise<RotateSessionResponse> {
  const { request, call: admitted } = call;
  enforceRules(rules, request);
  const trigger = fromWireTrigger(request.trigger);
  if (trigger === undefined) {
    throw invalidField("trigger", "a RotationTrigger other than UNSPECIFIED");
  }
  const presented = parseToken(request.token);
  if (presented === undefined) {
    return refuse("malformed", undefined);
  }
  const rotation = { request, trigger, presented, presentedDigest: tokenDigest(request.token) };
  return request.bindSubject === ""
    ? await rotateInPlace(context, rotation, admitted)
    : await bindSubject(context, rotation, admitted);
}
