import type { CallOptions, SessionDataCall } from "../transport/transport.ts";
import type { Attributes, GuardedLogin, SessionData } from "./mutation-options.ts";

export function toMap(attributes: Attributes = {}): ReadonlyMap<string, string> {
  return new Map(Symbol.iterator in attributes ? attributes : Object.entries(attributes));
}

/** Reads the data of a call with this deadline, before which any of its attempts can arrive. */
export function readSessionData(
  options: SessionData & GuardedLogin,
  { deadlineMs }: CallOptions,
): SessionDataCall {
  const { loginStart } = options;
  return {
    attributes: toMap(options.attributes),
    privateAttributes: toMap(options.privateAttributes),
    provider: options.provider,
    label: options.label,
    loginMarker: options.loginMarker,
    loginStart: loginStart && { ...loginStart, ageMs: loginStart.ageMs + deadlineMs },
  };
}
