import { keptAddress, keptDeviceName, keptUserAgent } from "../base/device-bounds.js";
import { SessionAuthorityError } from "../base/errors.js";
import { argumentError, describeValue, InvalidArgumentError } from "../base/invalid-argument.js";
import type { Device } from "../base/session.js";
import { isSessionId, sessionIdOf, Token } from "../base/token.js";
import { name, text, token as tokenKind } from "../options/kinds.js";
import { nested, readArgument, readOptions } from "../options/read-options.js";
import type { RevokeCall, RevokeSubjectCall } from "../transport/transport.js";
import type { DeviceOptions, RevokeSubjectOptions, RotateOptions } from "./mutation-options.js";
import { ROTATE, TARGET } from "./mutation-shapes.js";

/** A session to end: its id, and the words that name it to the authority. */
interface NamedTarget {
  readonly sessionId: string;
  readonly target: RevokeCall["target"];
}

/** Reads a subject. An empty one is none. */
export function readSubject(given: unknown): string {
  return readArgument(given, "subject", name);
}

/** Reads the id that a session had in another store. It comes from a cookie, and may be any text. */
export function readForeignId(given: unknown): string {
  return readArgument(given, "foreignId", text);
}

/** Reads the characters of a token. */
export function readToken(given: unknown): string {
  return Token.charactersOf(readArgument(given, "token", tokenKind)) ?? "";
}

/**
 * Reads a session id. One of the wrong shape comes from a user's request as likely as from a
 * mistake, so it is answered as the authority would answer; and it is not sent or kept,
 * because it may be a token.
 */
export function readSessionId(given: unknown): string {
  const sessionId = readArgument(given, "sessionId", text);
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

/** Reads what a browser or a proxy says of a device; of what is too long, the part that is kept. */
export function readDevice({ id, name, ipAddress, userAgent }: DeviceOptions = {}): Device {
  return {
    id: id ?? "",
    name: keptDeviceName(name ?? ""),
    ipAddress: keptAddress(ipAddress ?? ""),
    userAgent: keptUserAgent(userAgent ?? ""),
  };
}

/** Reads the options of a rotation, which needs a trigger: none may be guessed. */
export function readRotation(given: unknown): RotateOptions {
  const options = readOptions(given, ROTATE);
  return { ...options, trigger: ROTATE.trigger(options.trigger, "trigger") };
}

/** Reads which session to end; undefined for a token that cannot be one. */
export function readTarget(given: unknown): NamedTarget | undefined {
  const read = readArgument(given, "target", (value, option) =>
    nested(TARGET)(nameInResult(value) ?? value, option),
  );
  if ((read.sessionId === undefined) === (read.token === undefined)) {
    const found = read.token === undefined ? "neither" : "both";
    throw new InvalidArgumentError("target", `either a sessionId or a token; received ${found}`);
  }
  if (read.sessionId !== undefined) {
    const sessionId = readSessionId(read.sessionId);
    return { sessionId, target: { kind: "session-id", sessionId } };
  }
  const token = Token.charactersOf(read.token) ?? "";
  const sessionId = sessionIdOf(token);
  return sessionId === undefined ? undefined : { sessionId, target: { kind: "token", token } };
}

/**
 * Returns the member that names the session in a result of this library: the id of a `Session`, or
 * the token of a creation, rotation, recovery or exchange. In any other target an unknown member is
 * refused, because it may be a misplaced option such as `subject`.
 */
function nameInResult(given: unknown): object | undefined {
  if (typeof given !== "object" || given === null) return undefined;
  if ("sessionId" in given) {
    return "state" in given && "createdAtMs" in given ? { sessionId: given.sessionId } : undefined;
  }
  return "session" in given && "token" in given ? { token: given.token } : undefined;
}

/** Reads which of a subject's sessions to end. */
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
