import type { SessionDataCall } from "../transport/transport.ts";
import type { Attributes, GuardedLogin, SessionData } from "./mutation-options.ts";

export function toMap(attributes: Attributes = {}): ReadonlyMap<string, string> {
  return new Map(Symbol.iterator in attributes ? attributes : Object.entries(attributes));
}

export function readSessionData(options: SessionData & GuardedLogin): SessionDataCall {
  return {
    attributes: toMap(options.attributes),
    privateAttributes: toMap(options.privateAttributes),
    provider: options.provider,
    label: options.label,
    loginMarker: options.loginMarker,
  };
}
