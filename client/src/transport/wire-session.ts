import type * as wire from "@coatcheck/proto";

import { SessionAuthorityError, unusableReply } from "../base/errors.js";
import type { AttributeVersion, Session, SessionEnd } from "../base/session.js";
import { fromBindingMode, fromEntity, fromReason, fromState } from "./wire-enums.js";
import { fromTimestamp } from "./wire-values.js";

/** Reads the end of a session; undefined while it lives. */
export function fromSessionEnd(end: wire.SessionEnd | undefined): SessionEnd | undefined {
  if (end === undefined) return undefined;
  return Object.freeze({
    reason: fromReason(end.reason),
    atMs: fromTimestamp(end.at),
    initiatingEntity: fromEntity(end.initiatingEntity),
    reasonUser: end.reasonUser,
  });
}

/** A field of the contract's session, as this library names it: an instant is in ms. */
type FieldName<Field extends string> = Field extends `${string}At` ? `${Field}Ms` : Field;

type Lacking = Exclude<FieldName<keyof wire.Session>, keyof Session>;

/** `Session`, unless the contract's session has a field that it lacks: then a type that names it. */
type CompleteSession = [Lacking] extends [never] ? Session : { readonly "Session lacks": Lacking };

/** Reads a session that must be there. It is frozen, because many callers share a cached one. */
export function fromSession(session: wire.Session | undefined): CompleteSession {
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
    device: Object.freeze({
      id: device?.id ?? "",
      name: device?.name ?? "",
      ipAddress: device?.ipAddress ?? "",
      userAgent: device?.userAgent ?? "",
    }),
    bindingPolicy: Object.freeze({
      ipAddress: fromBindingMode(bindingPolicy?.ipAddress),
      userAgent: fromBindingMode(bindingPolicy?.userAgent),
      deviceId: fromBindingMode(bindingPolicy?.deviceId),
      ipPrefixV4: bindingPolicy?.ipPrefixV4 ?? 0,
      ipPrefixV6: bindingPolicy?.ipPrefixV6 ?? 0,
    }),
    aal: session.aal,
    amr: Object.freeze([...session.amr]),
    actor: session.actor,
    attributes: new FrozenMap(session.attributes),
    replacesSessionId: session.replacesSessionId,
    ended: fromSessionEnd(session.ended),
  });
}

/** Reads a history. An authority of before sends none, which does not say that it is empty. */
export function fromHistory({ history }: wire.GetSessionResponse): AttributeVersion[] {
  if (history === undefined) {
    const message = "GetSession failed: the authority knows of no history";
    throw new SessionAuthorityError({ reason: "not-implemented", applied: "no", message });
  }
  return history.entries.map(({ version, updatedAt, attributes }) => ({
    version: Number(version),
    updatedAtMs: fromTimestamp(updatedAt) ?? 0,
    attributes,
  }));
}

/** A map that nobody can change once it is made. */
class FrozenMap extends Map<string, string> {
  #frozen = false;

  constructor(entries: Iterable<readonly [string, string]>) {
    super();
    for (const [key, value] of entries) super.set(key, value);
    this.#frozen = true;
  }

  override set(key: string, value: string): this {
    this.#refuse();
    return super.set(key, value);
  }

  override delete(key: string): boolean {
    this.#refuse();
    return super.delete(key);
  }

  override clear(): void {
    this.#refuse();
    super.clear();
  }

  #refuse(): void {
    if (this.#frozen) throw new TypeError("Cannot change the attributes of a session: call update");
  }
}
