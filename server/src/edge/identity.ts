import type { Session } from "@coatcheck/client";
import type { AssertionClaims } from "@coatcheck/client/assertions";

/** The session data that services receive in headers, in JSON and in assertions. */
export type Identity = Omit<AssertionClaims, "iss" | "aud" | "iat" | "exp"> & {
  /** Set if the session could not be confirmed. An assertion is never stale. */
  readonly stale?: true;
};

/** Describes a session, with the attributes that a rule names. */
export function identityOf(session: Session, keys: readonly string[]): Identity {
  const { subject, authenticatedAtMs, actor, attributes } = session;
  return {
    sid: session.sessionId,
    ...(subject !== "" && { sub: subject }),
    tenant: session.tenantId,
    client_id: session.clientId,
    aal: session.aal,
    amr: session.amr,
    ...(authenticatedAtMs !== undefined && { auth_time: Math.floor(authenticatedAtMs / 1_000) }),
    ...(actor !== "" && { act: { sub: actor } }),
    attributes: Object.fromEntries([...attributes].filter(([key]) => keys.includes(key))),
  };
}

/**
 * Builds the identity headers for a service. Every header is always present, even if it is empty,
 * so that a proxy that copies them overwrites any that the client forged (S-62).
 */
export function identityHeaders(identity?: Identity, assertion = ""): Record<string, string> {
  return {
    "x-session-id": identity?.sid ?? "",
    "x-session-subject": escape(identity?.sub),
    "x-session-tenant": escape(identity?.tenant),
    "x-session-client": escape(identity?.client_id),
    "x-session-aal": String(identity?.aal ?? ""),
    "x-session-amr": identity?.amr.map(escape).join(",") ?? "",
    "x-session-auth-time": String(identity?.auth_time ?? ""),
    "x-session-actor": escape(identity?.act?.sub),
    "x-session-attributes": new URLSearchParams(identity?.attributes).toString(),
    "x-session-assertion": assertion,
    "x-session-stale": String(identity?.stale ?? ""),
  };
}

/**
 * Percent-encodes characters that a proxy could trim, split or expand, so that subjects stay
 * distinct.
 */
function escape(text = ""): string {
  return text.replace(/[^\w.:@|-]+/g, encodeURIComponent);
}
