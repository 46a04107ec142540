import { Session } from "@coatcheck/proto";
import { z } from "zod";

import type { Keyring } from "../session/cipher.ts";
import { decryptSessionData, keyIdOf } from "../store/codec/encrypted-data.ts";
import type { SessionRecord } from "../store/commands/session-record.ts";
import { toSnakeCase } from "./audit-file.ts";

const LINE = z.looseObject({ session_id: z.string().optional(), encrypted: z.string().optional() });

/** Formats an ended session as one line of JSON, omitting empty fields. */
export function formatEnded(record: SessionRecord): string {
  const { end } = record;
  const expiry = end?.atMs === record.absoluteDeadlineMs ? "expired-absolute" : "expired-idle";
  const fields = {
    session_id: record.sessionId,
    state: record.state,
    reason: toSnakeCase(record.state === "expired" ? expiry : (end?.reason ?? "unspecified")),
    initiating_entity: end?.initiatingEntity === "unspecified" ? "" : end?.initiatingEntity,
    reason_user: end?.reasonUser,
    created_at: new Date(record.createdAtMs),
    last_seen_at: new Date(record.lastSeenAtMs),
    ended_at: end && new Date(end.atMs),
    recorded_uses: record.recordedUses,
    version: record.version,
    ...sessionFields(record),
  };
  return JSON.stringify(
    Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== "")),
  );
}

/**
 * Returns an archive line with its attributes decrypted. Returns undefined if the line is damaged
 * or no key in the keyring can decrypt it.
 */
export function decryptLine(keyring: Keyring, line: string): string | undefined {
  try {
    const { encrypted, ...rest } = LINE.parse(JSON.parse(line));
    if (encrypted === undefined) return line;
    const stored = { sessionId: rest.session_id ?? "", data: Buffer.from(encrypted, "base64") };
    const data = decryptSessionData(keyring, stored);
    return (
      data &&
      JSON.stringify({ ...rest, attributes: Object.fromEntries(Session.decode(data).attributes) })
    );
  } catch {
    return undefined;
  }
}

function sessionFields({ data }: SessionRecord): Readonly<Record<string, unknown>> {
  let session: Session;
  try {
    session = Session.decode(data);
  } catch {
    // A damaged record must not block the export of the records after it.
    return { unreadable: data.toString("base64") };
  }
  const keyId = keyIdOf(data);
  const { device, authenticatedAt } = session;
  return {
    tenant_id: session.tenantId,
    subject: session.subject,
    actor: session.actor,
    policy: session.policy,
    client_id: session.clientId,
    origin: session.origin,
    device_id: device?.id,
    device_name: device?.name,
    ip_address: device?.ipAddress,
    user_agent: device?.userAgent,
    authenticated_at: authenticatedAt && new Date(1_000 * Number(authenticatedAt.seconds)),
    aal: session.aal,
    amr: session.amr,
    replaces_session_id: session.replacesSessionId,
    ...(keyId === undefined
      ? { attributes: Object.fromEntries(session.attributes) }
      : { key_id: keyId, encrypted: data.toString("base64") }),
  };
}
