import { storableAddress, storableDeviceName, storableUserAgent } from "../base/device-limits.ts";
import { SessionAuthorityError } from "../base/errors.ts";
import { argumentError, describeValue, InvalidArgumentError } from "../base/invalid-argument.ts";
import type { Device } from "../base/session.ts";
import { isSessionId, sessionIdOf, Token } from "../base/token.ts";
import { subjectLike, text, token as tokenValidator } from "../options/option-validators.ts";
import { nested, readArgument, readOptions } from "../options/read-options.ts";
import type { RevokeCall, RevokeSubjectCall } from "../transport/transport.ts";
import type { DeviceOptions, RevokeSubjectOptions, RotateOptions } from "./mutation-options.ts";
import { ROTATE, TARGET } from "./mutation-schemas.ts";

const LOGIN_DATA = [
  "attributes",
  "removeAttributes",
  "privateAttributes",
  "provider",
  "label",
  "loginMarker",
  "loginStart",
] as const;

/** A session to revoke: its id, and the target to send to the authority. */
interface ResolvedTarget {
  readonly sessionId: string;
  readonly target: RevokeCall["target"];
}

/** Validates the subject of existing sessions, and returns it as a string. */
export function readSubject(input: unknown): string {
  return readArgument(input, "subject", subjectLike);
}

/** Validates a session's id in another store. It comes from a cookie, so any string is accepted. */
export function readForeignId(input: unknown): string {
  return readArgument(input, "foreignId", text);
}

export function readToken(input: unknown): string {
  return Token.charactersOf(readArgument(input, "token", tokenValidator)) ?? "";
}

/**
 * Validates a session id. A malformed id may be user input, so it causes the same `invalid-field`
 * error that the authority would return. It is neither sent nor stored, because it could be a
 * token.
 */
export function readSessionId(input: unknown): string {
  const sessionId = readArgument(input, "sessionId", text);
  if (isSessionId(sessionId)) return sessionId;
  const bound = "a session id (24 letters and digits, starting with 00 to 0f)";
  throw new SessionAuthorityError({
    reason: "invalid-field",
    applied: "no",
    message: `Invalid session_id: expected ${bound}; received ${describeValue(sessionId)}`,
    metadata: new Map([
      ["field", "session_id"],
      ["bound", bound],
    ]),
  });
}

/** Converts device options to a `Device`, truncating or dropping values that are too long. */
export function readDevice({ id, name, ipAddress, userAgent }: DeviceOptions = {}): Device {
  return {
    id: id ?? "",
    name: storableDeviceName(name ?? ""),
    ipAddress: storableAddress(ipAddress ?? ""),
    userAgent: storableUserAgent(userAgent ?? ""),
  };
}

/** Validates the options of a rotation. `trigger` is required, because no default would be safe. */
export function readRotation(input: unknown): RotateOptions {
  const options = readOptions(input, ROTATE);
  const misplaced = LOGIN_DATA.find((option) => options[option] !== undefined);
  if (misplaced !== undefined && options.bindSubject === undefined) {
    throw argumentError(
      misplaced,
      `Cannot use ${misplaced} without bindSubject. Call update instead`,
    );
  }
  return { ...options, trigger: ROTATE.trigger(options.trigger, "trigger") };
}

/** Validates the target of `revoke`; undefined if it is a malformed token. */
export function readTarget(input: unknown): ResolvedTarget | undefined {
  const parsed = readArgument(input, "target", (value, option) =>
    nested(TARGET)(targetInResult(value) ?? value, option),
  );
  if ((parsed.sessionId === undefined) === (parsed.token === undefined)) {
    const found = parsed.token === undefined ? "neither" : "both";
    throw new InvalidArgumentError("target", `either a sessionId or a token; received ${found}`);
  }
  if (parsed.sessionId !== undefined) {
    const sessionId = readSessionId(parsed.sessionId);
    return { sessionId, target: { kind: "session-id", sessionId } };
  }
  const token = Token.charactersOf(parsed.token) ?? "";
  const sessionId = sessionIdOf(token);
  return sessionId === undefined ? undefined : { sessionId, target: { kind: "token", token } };
}

/**
 * If the target is one of the SDK's own results, extracts the member that names the session: the id
 * of a `Session`, or the token of a creation, rotation, recovery or exchange. Any other target must
 * have no unknown members, because one could be a misplaced option such as `subject`.
 */
function targetInResult(input: unknown): object | undefined {
  if (typeof input !== "object" || input === null) return undefined;
  if ("sessionId" in input) {
    return "state" in input && "createdAtMs" in input ? { sessionId: input.sessionId } : undefined;
  }
  return "session" in input && "token" in input ? { token: input.token } : undefined;
}

/** Returns which of a subject's sessions to revoke. */
export function readScope(options: RevokeSubjectOptions): RevokeSubjectCall["scope"] {
  const { exceptSessionId, deviceId } = options;
  if (exceptSessionId !== undefined && deviceId !== undefined) {
    throw argumentError(
      "deviceId",
      "Cannot combine deviceId and exceptSessionId. Pass only one of them",
    );
  }
  if (exceptSessionId !== undefined) {
    return { kind: "except", sessionId: readSessionId(exceptSessionId) };
  }
  return deviceId === undefined ? { kind: "all" } : { kind: "device", deviceId };
}
