import type { Device, Duration, RotateSessionRequest, SessionLifetime } from "@coatcheck/proto";

import {
  duration,
  type FieldRule,
  type FieldsOf,
  freeText,
  futureInstant,
  identifier,
  plain,
  type RuleTable,
} from "./field-rules.js";

/*
 * The rules that a new session has however it is made: by CreateSession, or by a login.
 */

interface WithDevice {
  readonly device?: Device | undefined;
}

interface WithLifetime {
  readonly lifetime?: SessionLifetime | undefined;
}

/** The rules of the device that the session will live on. */
export function device<Message extends WithDevice>(): FieldsOf<Device, Message> {
  return {
    id: [identifier("device.id", (m) => m.device?.id ?? "", { bytesMax: 128 })],
    name: [freeText("device.name", (m) => m.device?.name ?? "", { bytesMax: 256 })],
    ipAddress: [freeText("device.ip_address", (m) => m.device?.ipAddress ?? "", { bytesMax: 64 })],
    userAgent: [freeText("device.user_agent", (m) => m.device?.userAgent ?? "", { bytesMax: 512 })],
  };
}

/** The rules of a shorter life than the policy gives. */
export function lifetime<Message extends WithLifetime>(
  nowMs: () => number,
): FieldsOf<SessionLifetime, Message> {
  return {
    idleTimeout: timeout("lifetime.idle_timeout", (m) => m.lifetime?.idleTimeout),
    absoluteTimeout: timeout("lifetime.absolute_timeout", (m) => m.lifetime?.absoluteTimeout),
    notAfter: [futureInstant("lifetime.not_after", (m) => m.lifetime?.notAfter, nowMs)],
  };
}

/** Refuses what a session keeps for life where a rotation makes no new one. */
export function onlyForNewSession(
  field: string,
  isAbsent: (message: RotateSessionRequest) => boolean,
): FieldRule<RotateSessionRequest> {
  return plain(field, "unset unless bind_subject is set", (message) => {
    return message.bindSubject !== "" || isAbsent(message);
  });
}

/** A timeout that is absent, or as long as the shortest that a policy may have. */
function timeout<Message>(
  field: string,
  read: (message: Message) => Duration | undefined,
): RuleTable<Message> {
  return [
    duration(field, read),
    plain(field, "at least 1 second", (message) => (read(message)?.seconds ?? 1n) >= 1n),
  ];
}
