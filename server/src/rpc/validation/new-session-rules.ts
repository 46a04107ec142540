import type {
  CreateSessionRequest,
  Device,
  Duration,
  LoginStart,
  Predecessor,
  RotateSessionRequest,
  SessionLifetime,
} from "@coatcheck/proto";

import { LOGIN_MARKER } from "../../session/login-marker.ts";
import { PARTITION_COUNT, subjectPartition } from "../../session/partition.ts";
import { parseToken } from "../../session/token.ts";
import {
  duration,
  type FieldRule,
  type FieldsOf,
  freeText,
  futureInstant,
  identifier,
  mustBe,
  revision,
  type RuleTable,
} from "./field-rules.ts";

/*
 * The rules shared by both ways to start a session: CreateSession, and RotateSession with
 * `bind_subject`.
 */

interface WithDevice {
  readonly device?: Device | undefined;
}

interface WithLifetime {
  readonly lifetime?: SessionLifetime | undefined;
}

export function device<Message extends WithDevice>(): FieldsOf<Device, Message> {
  return {
    id: [identifier("device.id", (m) => m.device?.id ?? "", { bytesMax: 128 })],
    name: [freeText("device.name", (m) => m.device?.name ?? "", { bytesMax: 256 })],
    ipAddress: [freeText("device.ip_address", (m) => m.device?.ipAddress ?? "", { bytesMax: 64 })],
    userAgent: [freeText("device.user_agent", (m) => m.device?.userAgent ?? "", { bytesMax: 512 })],
  };
}

/** The rules of the `lifetime` field, which shortens the policy's timeouts. */
export function lifetime<Message extends WithLifetime>(
  nowMs: () => number,
): FieldsOf<SessionLifetime, Message> {
  return {
    idleTimeout: timeout("lifetime.idle_timeout", (m) => m.lifetime?.idleTimeout),
    maxIdleTimeout: timeout("lifetime.max_idle_timeout", (m) => m.lifetime?.maxIdleTimeout),
    absoluteTimeout: timeout("lifetime.absolute_timeout", (m) => m.lifetime?.absoluteTimeout),
    notAfter: [futureInstant("lifetime.not_after", (m) => m.lifetime?.notAfter, nowMs)],
  };
}

export const LOGIN_MARKER_RULE: FieldRule<CreateSessionRequest | RotateSessionRequest> = mustBe(
  "login_marker",
  "empty, or the unchanged result of BeginLogin",
  ({ loginMarker }) => loginMarker === "" || LOGIN_MARKER.test(loginMarker),
);

/** The most revisions with which a login names its own calls. */
const OWN_CALLS_MAX = 100;

/** A revision that no log has matches no event, so only the number of revisions is checked. */
export const LOGIN_START_RULES: FieldsOf<LoginStart, CreateSessionRequest | RotateSessionRequest> =
  {
    position: [
      mustBe("login_start.position", `at most ${PARTITION_COUNT} revisions`, ({ loginStart }) => {
        return (loginStart?.position.length ?? 0) <= PARTITION_COUNT;
      }),
    ],
    age: [duration("login_start.age", (req) => req.loginStart?.age)],
    ownCalls: [
      mustBe("login_start.own_calls", `at most ${OWN_CALLS_MAX} revisions`, ({ loginStart }) => {
        return (loginStart?.ownCalls.length ?? 0) <= OWN_CALLS_MAX;
      }),
    ],
  };

/** Allows a field that is fixed at creation only if the rotation creates a new session. */
export function onlyForNewSession(
  field: string,
  isAbsent: (message: RotateSessionRequest) => boolean,
): FieldRule<RotateSessionRequest> {
  return mustBe(field, "unset unless bind_subject is set", (message) => {
    return message.bindSubject !== "" || isAbsent(message);
  });
}

/** Requires a timeout, if set, to be at least 1 s, the shortest that a policy may have. */
export function timeout<Message>(
  field: string,
  read: (message: Message) => Duration | undefined,
): RuleTable<Message> {
  return [
    duration(field, read),
    mustBe(field, "at least 1 second", (message) => (read(message)?.seconds ?? 1n) >= 1n),
  ];
}

export const PREDECESSOR_RULES: FieldsOf<Predecessor, CreateSessionRequest> = {
  token: [
    mustBe("predecessor.token", "a session token", ({ predecessor }) => {
      return predecessor === undefined || parseToken(predecessor.token) !== undefined;
    }),
  ],
  replacedAt: [
    revision("predecessor.replaced_at", (req) => req.predecessor?.replacedAt),
    mustBe("predecessor.replaced_at", "in the subject's partition", (req) => {
      const at = req.predecessor?.replacedAt;
      return at === undefined || at.partition === subjectPartition(req.tenantId, req.subject);
    }),
  ],
  ownRevocations: [
    mustBe("predecessor.own_revocations", `at most ${OWN_CALLS_MAX} revisions`, (req) => {
      return (req.predecessor?.ownRevocations.length ?? 0) <= OWN_CALLS_MAX;
    }),
  ],
  // Any values are valid.
  keepsDeadline: [],
  inheritsRevocation: [],
  baseVersion: [],
  continuesLogin: [],
};
