import {
  type Audience,
  DelegateSessionResponse,
  SignedSessionOmission,
  ValidationOutcome,
} from "@coatcheck/proto";

import type { Caller } from "../../configuration/callers/caller.ts";
import { millisToDuration } from "../../session/codec/convert.ts";
import type { SessionRecord } from "../../store/commands/session-record.ts";
import type { ValidateReply } from "../../store/commands/validate-session.ts";
import { invalidField } from "../validation/field-rules.ts";
import type { SessionContext } from "./session-context.ts";

/** A session whose own token the caller has just presented, and the store has found valid. */
interface ValidSession {
  readonly reply: ValidateReply;
  readonly record: SessionRecord;
  readonly tenantId: string;
  readonly caller: Caller;
}

interface DelegationTerms {
  readonly audience: readonly string[];
  /** In ms. Undefined selects the default. */
  readonly lifetime: number | "header" | undefined;
  readonly wantsSignedSession: boolean;
}

/** Issues a delegation token, and a signed session with a header token (P-147, P-160). */
export async function issueDelegation(
  context: SessionContext,
  { reply, record, tenantId, caller }: ValidSession,
  { audience, lifetime, wantsSignedSession }: DelegationTerms,
): Promise<DelegateSessionResponse> {
  const { tokenFamily } = reply;
  if (tokenFamily === undefined) {
    throw invalidField(
      "token",
      "of a session with a token family",
      "an older release issued it; log the user in again, or rotate it with a trigger other than PERIODIC",
    );
  }
  const { sessionId, createdAtMs } = record;
  const claims = { sessionId, tokenFamily, audience };
  const signed = context.delegationSigner.sign(claims, { tenantId, caller, lifetime, createdAtMs });
  const copy =
    lifetime === "header" && wantsSignedSession
      ? await context.sessionSigner.sign(reply, { token: signed, tenantId, audience })
      : {};
  return {
    outcome: ValidationOutcome.VALID,
    ended: undefined,
    delegationToken: signed.token,
    validFor: millisToDuration(signed.validForMs),
    renewIn: lifetime === "header" ? millisToDuration(signed.renewInMs) : undefined,
    delegationKey: signed.key,
    signedSession: copy.signedSession,
    omission: copy.omission ?? SignedSessionOmission.UNSPECIFIED,
  };
}

/**
 * Issues the header tokens that a validation or an update has asked for (P-175). It never rejects,
 * because the caller's own exchange reports the error if it needs the token.
 */
export async function issueHeaderTokens(
  context: SessionContext,
  session: ValidSession,
  audiences: readonly Audience[],
): Promise<DelegateSessionResponse[]> {
  if (!session.caller.roles.has("issuer")) return [];
  return await Promise.all(
    audiences.map(({ callers }) =>
      issueDelegation(context, session, {
        audience: callers,
        lifetime: "header",
        wantsSignedSession: true,
      }).catch(() => DelegateSessionResponse.create()),
    ),
  );
}
