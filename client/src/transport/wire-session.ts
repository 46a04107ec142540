import type * as wire from "@coatcheck/proto";

import { unusableReply } from "../base/errors.ts";
import type {
  AttributeVersion,
  BindingPolicy,
  Device,
  ProviderLogin,
  Session,
  SessionEnd,
} from "../base/session.ts";
import { fromBindingMode, fromEntity, fromReason, fromState } from "./wire-enums.ts";
import { fromDuration, fromTimestamp, toTimestamp } from "./wire-values.ts";

/** Decodes when and why a session ended; undefined if it is live. */
export function fromSessionEnd(end: wire.SessionEnd | undefined): SessionEnd | undefined {
  if (end === undefined) return undefined;
  return Object.freeze({
    reason: fromReason(end.reason),
    atMs: fromTimestamp(end.at),
    initiatingEntity: fromEntity(end.initiatingEntity),
    reasonUser: end.reasonUser,
  });
}

/** The SDK's name for a field of the protobuf session: times and timeouts get the suffix `Ms`. */
type FieldName<Field extends string> = Field extends `${string}${"At" | "Timeout"}`
  ? `${Field}Ms`
  : Field;

/** Only the authority compares a `baseVersion` with `subjectUpdateVersion`. */
type MissingFields = Exclude<FieldName<keyof wire.Session>, keyof Session | "subjectUpdateVersion">;

/**
 * Equals `Session` if that has every protobuf field. Otherwise it causes a compile error that names
 * the missing field.
 */
type CheckedSession = [MissingFields] extends [never]
  ? Session
  : { readonly "Session lacks": MissingFields };

/**
 * Decodes a required session. The result is frozen, because many callers share a cached session.
 */
export function fromSession(session: wire.Session | undefined): CheckedSession {
  if (session === undefined) throw unusableReply("the session is missing");
  const { device, bindingPolicy } = session;
  return Object.freeze({
    sessionId: session.sessionId,
    tenantId: session.tenantId,
    subject: session.subject,
    state: fromState(session.state),
    createdAtMs: fromTimestamp(session.createdAt) ?? 0,
    authenticatedAtMs: fromTimestamp(session.authenticatedAt),
    lastSeenAtMs: fromTimestamp(session.lastSeenAt) ?? 0,
    idleExpiresAtMs: fromTimestamp(session.idleExpiresAt),
    absoluteExpiresAtMs: fromTimestamp(session.absoluteExpiresAt) ?? 0,
    updatedAtMs: fromTimestamp(session.updatedAt) ?? 0,
    version: Number(session.version),
    policy: session.policy,
    clientId: session.clientId,
    origin: session.origin,
    device: fromDevice(device),
    bindingPolicy: fromBindingPolicy(bindingPolicy),
    aal: session.aal,
    amr: session.amr.length === 0 ? NO_METHODS : Object.freeze([...session.amr]),
    actor: session.actor,
    attributes: session.attributes.size === 0 ? NO_ATTRIBUTES : new FrozenMap(session.attributes),
    replacesSessionId: session.replacesSessionId,
    ended: fromSessionEnd(session.ended),
    ...(session.maxIdleTimeout && { maxIdleTimeoutMs: fromDuration(session.maxIdleTimeout, 0) }),
    ...(session.provider && { provider: fromProvider(session.provider) }),
  });
}

export function toProvider(login: ProviderLogin): wire.ProviderLogin {
  const { issuer, clientId, subject = "", sessionId = "", issuedAtMs } = login;
  return { issuer, clientId, subject, sessionId, issuedAt: toTimestamp(issuedAtMs) };
}

function fromProvider(login: wire.ProviderLogin): ProviderLogin {
  const { issuer, clientId, subject, sessionId, issuedAt } = login;
  return Object.freeze({
    issuer,
    clientId,
    ...(subject !== "" && { subject }),
    ...(sessionId !== "" && { sessionId }),
    issuedAtMs: fromTimestamp(issuedAt) ?? 0,
  });
}

function fromDevice(device: wire.Session["device"]): Device {
  if (device === undefined) return NO_DEVICE;
  const { id, name, ipAddress, userAgent } = device;
  const isEmpty = id === "" && name === "" && ipAddress === "" && userAgent === "";
  return isEmpty ? NO_DEVICE : Object.freeze({ id, name, ipAddress, userAgent });
}

function fromBindingPolicy(policy: wire.Session["bindingPolicy"]): BindingPolicy {
  const decoded = {
    ipAddress: fromBindingMode(policy?.ipAddress),
    userAgent: fromBindingMode(policy?.userAgent),
    deviceId: fromBindingMode(policy?.deviceId),
    ipPrefixV4: policy?.ipPrefixV4 ?? 0,
    ipPrefixV6: policy?.ipPrefixV6 ?? 0,
  };
  const isOff = Object.values(decoded).every((value) => value === "off" || value === 0);
  return isOff ? NO_BINDING : Object.freeze(decoded);
}

/** Decodes an attribute history. A missing field must not be read as an empty history. */
export function fromHistory({ history }: wire.GetSessionResponse): AttributeVersion[] {
  if (history === undefined) throw unusableReply("the attribute history is missing");
  return history.entries.map(({ version, updatedAt, attributes }) => ({
    version: Number(version),
    updatedAtMs: fromTimestamp(updatedAt) ?? 0,
    attributes,
  }));
}

/** Decodes private attributes. A missing field does not mean "none". */
export function fromPrivate(response: wire.GetSessionResponse): ReadonlyMap<string, string> {
  if (response.privateAttributes === undefined)
    throw unusableReply("the private attributes are missing");
  return response.privateAttributes.entries;
}

const READ_ONLY = "session.attributes is read-only. Use update() to change attributes";

class FrozenMap extends Map<string, string> {
  constructor(entries: Iterable<readonly [string, string]>) {
    super();
    for (const [key, value] of entries) super.set(key, value);
  }

  override set(): never {
    throw new TypeError(READ_ONLY);
  }

  override delete(): never {
    throw new TypeError(READ_ONLY);
  }

  override clear(): never {
    throw new TypeError(READ_ONLY);
  }
}

// Sessions share these empty values, to save memory in each cache entry.
const NO_ATTRIBUTES = Object.freeze(new FrozenMap([]));
const NO_METHODS: readonly string[] = Object.freeze([]);
const NO_DEVICE: Device = Object.freeze({ id: "", name: "", ipAddress: "", userAgent: "" });
const NO_BINDING: BindingPolicy = Object.freeze({
  ipAddress: "off",
  userAgent: "off",
  deviceId: "off",
  ipPrefixV4: 0,
  ipPrefixV6: 0,
});
