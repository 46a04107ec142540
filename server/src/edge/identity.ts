import type { Session } from "@coatcheck/client";
import type { AssertionClaims } from "@coatcheck/client/assertions";

/** The facts that services are told of a session: in headers, as JSON, and in an assertion. */
export type Identity = Omit<AssertionClaims, "iss" | "aud" | "iat" | "exp">;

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
 * Makes the headers for a service. They are always the same ones, and empty where there is nothing
 * to say: a proxy that copies them has then overwritten whatever its client sent (S-62).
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
  };
}

/** Percent-encodes what a proxy could trim, split or expand, so that no two subjects look alike. */
function escape(text = ""): string {
  return text.replace(/[^\w.:@|-]+/g, encodeURIComponent);
}
