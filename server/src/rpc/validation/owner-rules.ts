import type { Added } from "@coatcheck/proto";

import {
  type FieldRule,
  type FieldsOf,
  identifier,
  plain,
  type RuleTable,
  sessionId,
} from "./field-rules.js";

/*
 * The rules of requests that identify a session by id or token and can require a certain owner.
 */

/** The maximum size of a tenant id, in UTF-8 bytes. */
const TENANT_BYTES_MAX = 128;
/** The maximum size of a subject, in UTF-8 bytes. An email address has at most 254. */
export const SUBJECT_BYTES_MAX = 256;

interface Owned extends Added<{ readonly tenantId: string }> {
  readonly subject?: string | undefined;
}

/** The rules of the optional tenant and subject that the session must belong to. */
export function owner<Message extends Owned>(): FieldsOf<Owned, Message> {
  return {
    tenantId: [ownTenant("tenant_id", (m) => m.tenantId)],
    subject: [
      identifier("subject", (m) => m.subject ?? "", { bytesMax: SUBJECT_BYTES_MAX }),
      plain(
        "subject",
        "unset unless tenant_id is set",
        (m) => m.subject === undefined || m.tenantId !== "",
      ),
    ],
  };
}

/** The rules of `owned_session_id`, which needs a tenant to check the session's owner against. */
export function ownedSessionId<Message extends Owned>(
  read: (message: Message) => string | undefined,
): RuleTable<Message> {
  return [
    sessionIdIfNamed("owned_session_id", read),
    plain("tenant_id", "set if owned_session_id is set", (m) => {
      return read(m) === undefined || m.tenantId !== "";
    }),
  ];
}

export function ownTenant<Message>(
  field: string,
  read: (message: Message) => string,
): FieldRule<Message> {
  return identifier(field, read, { bytesMax: TENANT_BYTES_MAX });
}

export function sessionIdIfNamed<Message>(
  field: string,
  read: (message: Message) => string | undefined,
): RuleTable<Message>[number] {
  const rule = sessionId(field, (m: Message) => read(m) ?? "");
  return { ...rule, holds: (m) => read(m) === undefined || rule.holds(m) };
}
