import type {
  InitiatingEntity,
  RevocationReason,
  SessionEnd,
  ValidationOutcome,
} from "../../../session/outcome.ts";
import { partitionOf } from "../../../session/partition.ts";
import type { EarlierVersion, SessionRecord } from "../../commands/session-record.ts";
import { PackedReader } from "./reply.ts";

/**
 * The size of an entry's header as `update_session.lua` packs it: the version, the timestamp and
 * the length of the session data.
 */
const HEAD_BYTES = 20;

/** Decodes the earlier versions of a session's data. */
export function unpackHistory(packed: Buffer): EarlierVersion[] {
  const history: EarlierVersion[] = [];
  for (const reader = new PackedReader(packed); reader.rest().length > 0;) {
    history.push({ version: reader.number(), updatedAtMs: reader.number(), data: reader.bytes() });
  }
  return history;
}

/** Encodes the earlier versions of a session's data in the stored format. */
export function packHistory(history: readonly EarlierVersion[]): Buffer {
  return Buffer.concat(
    history.flatMap(({ version, updatedAtMs, data }) => {
      const head = Buffer.alloc(HEAD_BYTES);
      head.writeDoubleLE(version, 0);
      head.writeDoubleLE(updatedAtMs, 8);
      head.writeUInt32LE(data.length, 16);
      return [head, data];
    }),
  );
}

/*
 * Decodes session records, session ends and validation outcomes from script replies.
 *
 * During a rolling upgrade, a newer instance may store values that this version does not know. If
 * such a value is only informational, it is decoded as "unspecified".
 */

/** The validation outcomes, indexed by their numeric codes in lib/session.lua. */
const OUTCOMES: readonly ValidationOutcome[] = [
  "valid",
  "not-found",
  "expired-idle",
  "expired-absolute",
  "revoked",
  "rotated",
  "binding-mismatch",
  "insufficient-aal",
  "authentication-too-old",
];

const REASONS: readonly RevocationReason[] = [
  "unspecified",
  "user-logout",
  "admin",
  "credential-change",
  "account-disabled",
  "limit-exceeded",
  "token-reuse",
  "security-policy",
  "client-disconnect",
  "replaced",
];

const ENTITIES: readonly InitiatingEntity[] = ["unspecified", "admin", "user", "policy", "system"];

const STATES = ["active", "revoked", "expired"] as const;

export function decodeOutcome(code: number | undefined): ValidationOutcome {
  const outcome = OUTCOMES[code ?? -1];
  if (outcome === undefined) {
    throw new TypeError(`A Redis script returned the unknown validation outcome ${code}`);
  }
  return outcome;
}

export function parseOutcome(text: string): ValidationOutcome {
  return decodeOutcome(OUTCOMES.findIndex((outcome) => outcome === text));
}

/** Parses a revocation reason. Returns "unspecified" if this version does not know it. */
export function parseReason(text: string | undefined): RevocationReason {
  return REASONS.find((reason) => reason === text) ?? "unspecified";
}

/** Parses an initiating entity. Returns "unspecified" if this version does not know it. */
export function parseEntity(text: string | undefined): InitiatingEntity {
  return ENTITIES.find((entity) => entity === text) ?? "unspecified";
}

/** Encodes a state as the scripts take it. */
export function encodeState(state: SessionRecord["state"]): number {
  return STATES.indexOf(state);
}

export function decodeRecord(sessionId: string, packed: Buffer): SessionRecord {
  return readRecord(sessionId, new PackedReader(packed));
}

/** Decodes a packed `SessionEnd`. Returns undefined for an empty buffer. */
export function decodeEnd(packed: Buffer): SessionEnd | undefined {
  return packed.length === 0 ? undefined : readEnd(new PackedReader(packed));
}

/** Reads when, why and by whom a session was ended. */
export function readEnd(reader: PackedReader): SessionEnd {
  const atMs = reader.number();
  const reason = parseReason(reader.text());
  const initiatingEntity = parseEntity(reader.text());
  return { reason, atMs, initiatingEntity, reasonUser: reader.text() };
}

/**
 * Reads a session record. The remaining bytes of the reply are its encoded session data (`data`).
 */
export function readRecord(sessionId: string, reader: PackedReader): SessionRecord {
  const state = STATES[reader.byte()] ?? "revoked";
  const createdAtMs = reader.number();
  const lastSeenAtMs = reader.number();
  const idleTimeoutMs = reader.number();
  const absoluteDeadlineMs = reader.number();
  const updatedAtMs = reader.number();
  const version = reader.number();
  const issued = reader.revision(partitionOf(sessionId));
  const nowMs = reader.number();
  const recordedUses = reader.number();
  const end = state === "active" ? undefined : readEnd(reader);
  return {
    sessionId,
    data: reader.rest(),
    state,
    createdAtMs,
    lastSeenAtMs,
    idleTimeoutMs,
    absoluteDeadlineMs,
    updatedAtMs,
    version,
    recordedUses,
    issued,
    end,
    nowMs,
  };
}
