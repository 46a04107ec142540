import {
  type FieldRule,
  type FieldsOf,
  identifier,
  mustBe,
  type RuleTable,
  sessionId,
} from "./field-rules.ts";

/*
 * The rules of requests that identify a session by id or token and can require a certain owner.
 */

/** The maximum size of a tenant id, in UTF-8 bytes. */
const TENANT_BYTES_MAX = 128;
/** The maximum size of a subject, in UTF-8 bytes. An email address has at most 254. */
export const SUBJECT_BYTES_MAX = 256;

interface OwnerFields {
  readonly tenantId: string;
  readonly subject?: string | undefined;
}

/** The rules of the optional tenant and subject that the session must belong to. */
export function owner<Message extends OwnerFields>(): FieldsOf<OwnerFields, Message> {
  return {
    tenantId: [optionalTenantId("tenant_id", (m) => m.tenantId)],
    subject: [
      identifier("subject", (m) => m.subject ?? "", { bytesMax: SUBJECT_BYTES_MAX }),
      mustBe(
        "subject",
        "unset unless tenant_id is set",
        (m) => m.subject === undefined || m.tenantId !== "",
      ),
    ],
  };
}

/** The rules of `owned_session_id`, which needs a tenant to check the session's owner against. */
export function ownedSessionId<Message extends OwnerFields>(
  read: (message: Message) => string | undefined,
): RuleTable<Message> {
  return [
    optionalSessionId("owned_session_id", read),
    mustBe("tenant_id", "set if owned_session_id is set", (m) => {
      return read(m) === undefined || m.tenantId !== "";
    }),
  ];
}

export function optionalTenantId<Message>(
  field: string,
  read: (message: Message) => string,
): FieldRule<Message> {
  return identifier(field, read, { bytesMax: TENANT_BYTES_MAX });
}

export function optionalSessionId<Message>(
  field: string,
  read: (message: Message) => string | undefined,
): RuleTable<Message>[number] {
  const rule = sessionId(field, (m: Message) => read(m) ?? "");
  return { ...rule, isSatisfied: (m) => read(m) === undefined || rule.isSatisfied(m) };
}
