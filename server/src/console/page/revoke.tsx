import type { VNode } from "preact";

import type { Revoked, RevokeRequest, SessionRow, User } from "./api.js";
import { Confirm, type Outcome } from "./confirm.js";
import { boundText, countText } from "./format.js";
import { Choice, Field } from "./forms.js";
import { Text } from "./parts.js";
import { request } from "./request.js";

const REASONS: Readonly<Record<RevokeRequest["reason"], string>> = {
  ADMIN: "Administrator's decision",
  USER_LOGOUT: "The user asked to be logged out",
  CREDENTIAL_CHANGE: "Password or credential changed",
  ACCOUNT_DISABLED: "Account disabled",
  SECURITY_POLICY: "Security policy",
};

/** Asks for a reason, and revokes one session or all sessions of a user. */
export function RevokeDialog(props: {
  target: SessionRow | User;
  onClose: (outcome: Outcome | undefined) => void;
}): VNode {
  const { tenant, subject } = props.target;
  const session = "sessionId" in props.target ? props.target : undefined;
  return (
    <Confirm
      title={session ? "Revoke this session?" : "Revoke all sessions of this user?"}
      action={session ? "Revoke session" : "Revoke all sessions"}
      needs="revoker or admin, with access to this tenant"
      send={({ reason, note = "" }, requestId) =>
        request("revoke", {
          ...{ tenant, subject, note, requestId },
          sessionId: session?.sessionId,
          reason: reason as RevokeRequest["reason"],
        })
      }
      describe={describe}
      onClose={props.onClose}
    >
      <dl>
        <dt>User</dt>
        <dd>
          <Text of={subject} or="anonymous" short /> in <Text of={tenant} short />
        </dd>
        <dt>Device</dt>
        <dd>{session ? <Text of={session.browser} or="unknown" short /> : "Every device"}</dd>
        {session && <dt>Address</dt>}
        {session && (
          <dd>
            <Text of={session.address} short />
          </dd>
        )}
      </dl>
      <p>This cannot be undone. The user has to log in again.</p>
      <Choice label="Reason" name="reason" options={Object.entries(REASONS)} />
      <Field label="Note for the audit trail (optional)" name="note" placeholder="Ticket number" />
    </Confirm>
  );
}

function describe({ outcome, count, effectiveWithinMs }: Revoked): Outcome {
  if (outcome === "not-found") {
    const text = "The authority has no such session. It may have ended earlier.";
    return { tone: "warn", title: "Nothing was revoked", text };
  }
  if (count === 0) {
    const text =
      "The revocation was stored, but this user had no active session, so no device was logged out. Check the tenant and the user, including their case and spaces.";
    return { tone: "warn", title: "No session matched", text };
  }
  const singleTitle = outcome === "revoked" ? "Session revoked" : "The session was already revoked";
  const title = count === undefined ? singleTitle : "All sessions revoked";
  const estimate =
    count === undefined ? "" : `The authority estimates ${countText(count, "session")}. `;
  if (effectiveWithinMs === undefined) {
    const text = `${estimate}The authority cannot bound how long a cache may still accept a revoked session.`;
    return { tone: "warn", title, text };
  }
  const text = `${estimate}It takes effect in every service within ${boundText(effectiveWithinMs)}.`;
  return { tone: "good", title, text };
}
