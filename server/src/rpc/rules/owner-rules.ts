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
 * The rules of requests that name a session by its id or a token, and may say whose it has to be.
 */

/** The name of a tenant, in UTF-8 bytes. */
const TENANT_BYTES_MAX = 128;
/** A subject, in UTF-8 bytes: an address of mail has at most 254. */
export const SUBJECT_BYTES_MAX = 256;

interface Owned extends Added<{ readonly tenantId: string }> {
  readonly subject?: string | undefined;
}

/** The tenant and the subject that a session named otherwise must belong to. */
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

/** A session id that is named because its owner is compared: without a tenant there is none. */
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

/** The rule of a tenant that may be left out. */
export function ownTenant<Message>(
  field: string,
  read: (message: Message) => string,
): FieldRule<Message> {
  return identifier(field, read, { bytesMax: TENANT_BYTES_MAX });
}

/** The rule of a session id that may be left out. */
export function sessionIdIfNamed<Message>(
  field: string,
  read: (message: Message) => string | undefined,
): RuleTable<Message>[number] {
  const rule = sessionId(field, (m: Message) => read(m) ?? "");
  return { ...rule, holds: (m) => read(m) === undefined || rule.holds(m) };
}
