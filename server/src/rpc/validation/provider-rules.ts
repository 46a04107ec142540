import type { ProviderLogin } from "@coatcheck/proto";

import { type FieldRule, type FieldsOf, identifier, instant, mustBe } from "./field-rules.ts";

const ISSUER_BYTES = { bytesMin: 1, bytesMax: 512 };
const CLIENT_ID_BYTES = { bytesMin: 1, bytesMax: 256 };
const CLAIM_BYTES = { bytesMax: 256 };

/** The rules of a `ProviderLogin` in the request field `field`. They hold if the field is unset. */
export function providerLogin<Message>(
  field: string,
  read: (message: Message) => ProviderLogin | undefined,
): FieldsOf<ProviderLogin, Message> {
  function ifSet(rule: FieldRule<Message>): FieldRule<Message> {
    return { ...rule, isSatisfied: (m) => read(m) === undefined || rule.isSatisfied(m) };
  }
  return {
    issuer: [ifSet(identifier(`${field}.issuer`, (m) => read(m)?.issuer ?? "", ISSUER_BYTES))],
    clientId: [
      ifSet(identifier(`${field}.client_id`, (m) => read(m)?.clientId ?? "", CLIENT_ID_BYTES)),
    ],
    subject: [identifier(`${field}.subject`, (m) => read(m)?.subject ?? "", CLAIM_BYTES)],
    sessionId: [
      identifier(`${field}.session_id`, (m) => read(m)?.sessionId ?? "", CLAIM_BYTES),
      mustBe(`${field}.session_id`, `set if ${field}.subject is empty`, (m) => {
        return read(m)?.sessionId !== "" || read(m)?.subject !== "";
      }),
    ],
    // This time is from the provider's clock, so it may be ahead of the authority's.
    issuedAt: [
      ifSet(mustBe(`${field}.issued_at`, "set", (m) => read(m)?.issuedAt !== undefined)),
      instant(`${field}.issued_at`, (m) => read(m)?.issuedAt),
    ],
  };
}
