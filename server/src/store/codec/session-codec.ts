import { Session, SessionState, type SessionUsage } from "@coatcheck/proto";
import { encodeItem } from "@coatcheck/proto/internal/item-frames";

import {
  floorMillis,
  millisToDuration,
  millisToTimestamp,
  toWireEnd,
} from "../../session/codec/convert.ts";
import type { StatedAuthentication } from "../../session/rules/checks.ts";
import type { SessionRecord } from "../commands/session-record.ts";

/*
 * Encodes and decodes sessions.
 *
 * A session is stored in two parts. Its `data` are an encoded `Session` message with the fields
 * that the store treats as opaque data. The few fields that scripts read and write are stored
 * separately. Concatenating protobuf messages merges them, so a validation builds the full session
 * by appending the encoded script fields to the facts, without decoding (validate-reply.ts). Less
 * performance-critical code uses the objects in this file.
 */

const STATES = {
  active: SessionState.ACTIVE,
  revoked: SessionState.REVOKED,
  expired: SessionState.EXPIRED,
} as const;

/** The fields of a session that scripts set. All other fields belong to `SessionData`. */
type ScriptField =
  | "state"
  | "createdAt"
  | "lastSeenAt"
  | "idleExpiresAt"
  | "absoluteExpiresAt"
  | "updatedAt"
  | "version"
  | "ended";

/**
 * The session data that the store treats as opaque. A field that is added to the `Session` message
 * becomes part of this type, so code that builds it fails to compile until it sets the field.
 */
export type SessionData = Omit<Session, ScriptField>;

/** Encodes session data deterministically: equal input always gives the same bytes. */
export function encodeSessionData(data: SessionData): Buffer {
  // List every field, because a spread or Object.assign would take longer than the encoding itself.
  const session = {
    sessionId: data.sessionId,
    tenantId: data.tenantId,
    subject: data.subject,
    state: SessionState.UNSPECIFIED,
    createdAt: undefined,
    authenticatedAt: data.authenticatedAt,
    lastSeenAt: undefined,
    idleExpiresAt: undefined,
    absoluteExpiresAt: undefined,
    updatedAt: undefined,
    version: 0n,
    policy: data.policy,
    clientId: data.clientId,
    origin: data.origin,
    device: data.device,
    bindingPolicy: data.bindingPolicy,
    aal: data.aal,
    amr: data.amr,
    actor: data.actor,
    attributes: sortedAttributes(data.attributes),
    replacesSessionId: data.replacesSessionId,
    ended: undefined,
    provider: data.provider,
    maxIdleTimeout: data.maxIdleTimeout,
    subjectUpdateVersion: data.subjectUpdateVersion,
  } satisfies Record<keyof Session, unknown>;
  return Buffer.from(encodeItem(Session, session));
}

/** Decodes the session that a record describes, with the fields that scripts set. */
export function sessionOf(record: SessionRecord): Session {
  const { lastSeenAtMs, idleTimeoutMs } = record;
  const session = Session.decode(record.data);
  session.state = STATES[record.state];
  session.createdAt = millisToTimestamp(record.createdAtMs);
  session.lastSeenAt = millisToTimestamp(lastSeenAtMs);
  session.idleExpiresAt =
    idleTimeoutMs === 0 ? undefined : millisToTimestamp(lastSeenAtMs + idleTimeoutMs);
  session.absoluteExpiresAt = millisToTimestamp(record.absoluteDeadlineMs);
  session.updatedAt = millisToTimestamp(record.updatedAtMs);
  session.version = BigInt(record.version);
  session.ended = record.end && toWireEnd(record.end);
  return session;
}

/**
 * Encodes private attributes as a `Session` that has only them and the tenant, so that they can be
 * encrypted like other session data. The result is empty if there are none.
 */
export function encodePrivateData(
  tenantId: string,
  attributes: ReadonlyMap<string, string>,
): Buffer {
  if (attributes.size === 0) return Buffer.alloc(0);
  return encodeSessionData({ ...Session.create(), tenantId, attributes: new Map(attributes) });
}

/** Decodes the private attributes of a record that was read with them. */
export function privateAttributesOf({ privateData }: SessionRecord): Map<string, string> {
  return privateData === undefined
    ? new Map<string, string>()
    : Session.decode(privateData).attributes;
}

/**
 * Returns the authentication data that validations check requirements against. The authentication
 * time is converted to an age here, using this machine's time `nowMs`, because the store's clock
 * may be ahead of both this machine's and the login service's.
 */
export function toStatedAuthentication(
  { aal, amr, authenticatedAt }: Pick<SessionData, "aal" | "amr" | "authenticatedAt">,
  nowMs: number,
): StatedAuthentication {
  return {
    aal,
    amr,
    authenticationAgeMs:
      authenticatedAt === undefined ? undefined : Math.max(0, nowMs - floorMillis(authenticatedAt)),
  };
}

/** Sorts attributes, so that equal maps encode and hash equally. */
export function sortedAttributes(attributes: ReadonlyMap<string, string>): Map<string, string> {
  const sorted = new Map<string, string>();
  for (const key of [...attributes.keys()].sort()) sorted.set(key, attributes.get(key) ?? "");
  return sorted;
}

/** Returns a session's age and its number of recorded touches. */
export function usageOf({ createdAtMs, end, nowMs, recordedUses }: SessionRecord): SessionUsage {
  const ageMs = Math.max(0, Math.floor((end?.atMs ?? nowMs) - createdAtMs));
  return { age: millisToDuration(ageMs), recordedUses: BigInt(recordedUses) };
}
