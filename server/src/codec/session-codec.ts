import { Session, SessionState, type SessionUsage } from "@coatcheck/proto";

import type { StatedFacts } from "../session/rules/checks.js";
import type { SessionRecord } from "../store/commands/session-record.js";
import { floorMillis, millisToDuration, millisToTimestamp, toWireEnd } from "./convert.js";

/*
 * Encodes and decodes sessions.
 *
 * A session is stored as two things: facts, which are an encoded `Session`
 * without anything that a script sets, and a handful of fields that scripts read
 * and set. Protobuf merges a message by concatenation, so a full session is the
 * facts followed by the encoded fields, and a validation never decodes either
 * (validate-reply.ts). Everything else, where it costs nothing, goes through the
 * objects here.
 */

/** The fields that scripts set, as facts have them: absent. */
const NOTHING_SET: Pick<Session, ScriptField> = {
  state: SessionState.UNSPECIFIED,
  createdAt: undefined,
  lastSeenAt: undefined,
  idleExpiresAt: undefined,
  absoluteExpiresAt: undefined,
  updatedAt: undefined,
  version: 0n,
  ended: undefined,
};

const STATES = {
  active: SessionState.ACTIVE,
  revoked: SessionState.REVOKED,
  expired: SessionState.EXPIRED,
} as const;

/** The fields of a session that scripts set. Every other field is a fact. */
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
 * The facts of a session. A field that the contract gains is one of them, so the code that makes
 * facts does not compile until it sets the field.
 */
export type Facts = Omit<Session, ScriptField>;

/** Encodes facts: the same facts are always the same bytes. */
export function encodeFacts(facts: Facts): Buffer {
  const attributes = sortedAttributes(facts.attributes);
  // Spreading the two would take longer than encoding them.
  const session = Object.assign({}, NOTHING_SET, facts, { attributes });
  return Buffer.from(Session.encode(session).finish());
}

/** Decodes the session that a record describes, with the fields that scripts set. */
export function sessionOf(record: SessionRecord): Session {
  const set: Pick<Session, ScriptField> = {
    state: STATES[record.state],
    createdAt: millisToTimestamp(record.createdAtMs),
    lastSeenAt: millisToTimestamp(record.lastSeenAtMs),
    idleExpiresAt:
      record.idleTimeoutMs === 0
        ? undefined
        : millisToTimestamp(record.lastSeenAtMs + record.idleTimeoutMs),
    absoluteExpiresAt: millisToTimestamp(record.absoluteDeadlineMs),
    updatedAt: millisToTimestamp(record.updatedAtMs),
    version: BigInt(record.version),
    ended: record.end === undefined ? undefined : toWireEnd(record.end),
  };
  return Object.assign(Session.decode(record.facts), set);
}

/**
 * Returns the facts that a validation may be asked to check. The issuer's instant is compared with
 * `nowMs`, this machine's time, here and once: the time of a store may be ahead of both.
 */
export function statedFacts(
  { aal, amr, authenticatedAt }: Pick<Facts, "aal" | "amr" | "authenticatedAt">,
  nowMs: number,
): StatedFacts {
  return {
    aal,
    amr,
    authenticationAgeMs:
      authenticatedAt === undefined ? undefined : Math.max(0, nowMs - floorMillis(authenticatedAt)),
  };
}

/** Sorts attributes, so that equal maps encode and hash equally. */
export function sortedAttributes(attributes: ReadonlyMap<string, string>): Map<string, string> {
  return new Map([...attributes].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Tells how long and how much a session was used. */
export function usageOf({ createdAtMs, end, nowMs, recordedUses }: SessionRecord): SessionUsage {
  const ageMs = Math.max(0, Math.floor((end?.atMs ?? nowMs) - createdAtMs));
  return { age: millisToDuration(ageMs), recordedUses: BigInt(recordedUses) };
}
