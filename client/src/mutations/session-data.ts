import { SessionAuthorityError } from "../base/errors.js";
import type { CreateReply, SessionDataCall } from "../transport/transport.js";
import type { Attributes, GuardedLogin, SessionData } from "./mutation-options.js";

/** The parts of a new session's data that an older authority or a custom transport may ignore. */
type SentData = SessionDataCall & { readonly removeAttributes?: readonly string[] };

export function toMap(attributes: Attributes = {}): ReadonlyMap<string, string> {
  return new Map(Symbol.iterator in attributes ? attributes : Object.entries(attributes));
}

export function readSessionData(options: SessionData & GuardedLogin): Required<SessionDataCall> {
  return {
    attributes: toMap(options.attributes),
    privateAttributes: toMap(options.privateAttributes),
    provider: options.provider,
    label: options.label,
    loginMarker: options.loginMarker,
  };
}

/** Returns the name of an option that the new session does not reflect, if there is one. */
export function findIgnored(
  {
    attributes = new Map(),
    removeAttributes = [],
    privateAttributes,
    provider,
    loginMarker,
  }: SentData,
  {
    session,
    privateApplied,
    loginMarkerChecked,
  }: Pick<CreateReply, "session" | "privateApplied" | "loginMarkerChecked">,
): string | undefined {
  if (loginMarker !== undefined && loginMarkerChecked !== true) return "loginMarker";
  if (provider !== undefined && session.provider === undefined) return "provider";
  if ((privateAttributes?.size ?? 0) > 0 && privateApplied !== true) return "privateAttributes";
  // An idempotent retry may return the session as it was changed later.
  if (session.version > 1) return undefined;
  if (removeAttributes.some((key) => session.attributes.has(key))) return "removeAttributes";
  // Protobuf replaces an unpaired surrogate, so compare the strings as they were sent.
  const isIgnored = [...attributes].some(
    ([key, value]) => session.attributes.get(asSent(key)) !== asSent(value),
  );
  return isIgnored ? "attributes" : undefined;
}

/** Creates the error for an option that was ignored. `effect` says what happened instead. */
export function ignoredOption(option: string, effect: string): SessionAuthorityError {
  return new SessionAuthorityError({
    // A login whose marker cannot be checked is unavailable, whatever the cause.
    ...(option === "loginMarker"
      ? { reason: "behind", metadata: new Map([["login_marker", "unchecked"]]) }
      : { reason: "not-implemented" }),
    applied: "unknown",
    message: `The authority or custom transport does not support ${option}, so ${effect}. Upgrade every authority instance`,
  });
}

function asSent(text: string): string {
  return Buffer.from(text).toString();
}
