import type { VNode } from "preact";

import type { SessionRow } from "./api.js";
import { agoText, timeText } from "./format.js";
import { Badge, Text } from "./parts.js";
import { linkTo } from "./route.js";

const ICONS = {
  phone: "M8 2h8a2 2 0 0 1 2 2v16a2 2 0 0 1-2 2H8a2 2 0 0 1-2-2V4a2 2 0 0 1 2-2zm3 16h2",
  tablet: "M5 2h14a2 2 0 0 1 2 2v16a2 2 0 0 1-2 2H5a2 2 0 0 1-2-2V4a2 2 0 0 1 2-2zm6 16h2",
  computer: "M4 16V6a1 1 0 0 1 1-1h14a1 1 0 0 1 1 1v10zM2 19.5h20",
  other: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18zM3 12h18M12 3c-5 5-5 13 0 18 5-5 5-13 0-18",
};

/** One session of a user: its device, and its details on request. */
export function Device(props: { session: SessionRow; onRevoke: () => void }): VNode {
  const { session } = props;
  const { sessionId, tenant, lastSeenAtMs } = session;
  return (
    <li class="device">
      <svg viewBox="0 0 24 24" aria-hidden="true">
        <path d={iconOf(session.browser)} />
      </svg>
      <div class="what" id={`device-${sessionId}`}>
        <strong>
          <Text of={session.browser} or="Unknown browser" short />
        </strong>
        <small>
          <Text of={session.deviceName} or="Unnamed device" short />
        </small>
      </div>
      <div class="where">
        <small>Address</small>
        <Text of={session.address} short />
      </div>
      <div class="when">
        <small>Last activity</small>
        <Text of={lastSeenAtMs === undefined ? "" : agoText(lastSeenAtMs)} />
      </div>
      <div class="act">
        {session.state !== "active" && <Badge tone="bad">{session.state}</Badge>}
        {session.state !== "revoked" && (
          <button
            class="quiet red"
            aria-describedby={`device-${sessionId}`}
            onClick={props.onRevoke}
          >
            Revoke
          </button>
        )}
      </div>
      <details>
        <summary>Details</summary>
        <dl>
          {detailsOf(session).map(([name, value]) => (
            <>
              <dt>{name}</dt>
              <dd class={value === sessionId ? "id" : undefined}>
                <Text of={value} />
              </dd>
            </>
          ))}
        </dl>
        <a href={linkTo("audit", { tenant, session: sessionId })}>Audit trail of this session</a>
      </details>
    </li>
  );
}

function iconOf(browser: string): string {
  if (browser.endsWith("(mobile)")) return ICONS.phone;
  if (browser.endsWith("(tablet)")) return ICONS.tablet;
  return browser.endsWith("(desktop)") ? ICONS.computer : ICONS.other;
}

function detailsOf(session: SessionRow): [string, string][] {
  const level = session.aal === 0 ? [] : [`AAL ${session.aal}`];
  return Object.entries({
    "Session id": session.sessionId,
    User: session.subject,
    Created: timeText(session.createdAtMs),
    "Last activity": timeText(session.lastSeenAtMs),
    "Expires if idle": timeText(session.idleExpiresAtMs),
    "Expires at latest": timeText(session.expiresAtMs),
    Ended: timeText(session.endedAtMs),
    Reason: session.endReason,
    Authentication: [...level, ...session.amr].join(", "),
    "Acting for the user": session.actor,
    Application: session.clientId,
    "Created by": session.origin,
    Policy: session.policy,
    "Device name": session.deviceName,
    Address: session.address,
    "Device id": session.deviceId,
    "User agent": session.userAgent,
    "Attribute names": session.attributeNames.join(", "),
  }).filter(([, value]) => value !== "");
}
