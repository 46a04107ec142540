import type { ComponentChildren, VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";

import type { SessionRow, User } from "./api.js";
import { type Outcome, Report } from "./confirm.js";
import { Device } from "./device.js";
import { countText } from "./format.js";
import { Field, Filters } from "./forms.js";
import { Empty, Loaded, Pager, Text, usePages, UserLink, type ViewProps } from "./parts.js";
import { useQuery } from "./query.js";
import { RevokeDialog } from "./revoke.js";
import { linkTo } from "./route.js";

const REFRESH_MS = 5000;
const REQUIRED_ROLES = "auditor, revoker, issuer or admin, with access to this tenant";

/** Finds a user's devices, or shows the session that a link names. */
export function Users({ info, params, tenant }: ViewProps): VNode {
  const { subject = "", session = "" } = params;
  const [searches, setSearches] = useState(0);
  const key = JSON.stringify([tenant, subject, session, searches]);
  function repeat(): void {
    setSearches(searches + 1);
  }
  return (
    <>
      <Filters view="users" values={{ tenant, subject }} action="Search" onRepeat={repeat}>
        <Field label="Tenant" name="tenant" required />
        <Field label="User" name="subject" required placeholder="Exact user id" />
      </Filters>
      {session !== "" && <OneSession key={key} sessionId={session} />}
      {session === "" && subject !== "" && <Devices key={key} tenant={tenant} subject={subject} />}
      {session === "" && subject === "" && (
        <Empty title="Search for a user">
          Enter the id under which your login service creates the user's sessions.
          {info.sampleUsers.length > 0 && (
            <span class="samples">
              Sample users:
              {info.sampleUsers.map((name) => (
                <UserLink tenant={info.tenant} subject={name} />
              ))}
            </span>
          )}
        </Empty>
      )}
    </>
  );
}

function Devices(user: User): VNode {
  const pages = usePages();
  const query = useQuery("sessions", { ...user, cursor: pages.cursor }, REFRESH_MS);
  const [dialog, revoke] = useRevocation(query.refresh);
  const isOnlyPage = pages.cursor === "" && query.data?.next === "";
  const wasFound = useRef(false);
  if (query.data?.rows[0]) wasFound.current = true;
  return (
    <section>
      <header class="bar">
        <h2>
          <Text of={user.subject} short />
        </h2>
        <a href={linkTo("audit", { ...user })}>Audit trail of this user</a>
        {query.data && (
          <button class="quiet red" onClick={revoke.bind(undefined, user)}>
            Revoke all
          </button>
        )}
      </header>
      {dialog}
      <Loaded query={query} needs={REQUIRED_ROLES}>
        {({ rows }) =>
          rows.length === 0 ? (
            <Empty title={isOnlyPage ? "No active sessions" : "No sessions on this page"}>
              {isOnlyPage &&
                (wasFound.current ? "All sessions of this user have ended." : hintFor(user))}
            </Empty>
          ) : (
            <>
              <p class="muted" role="status">
                {countText(rows.length, "active session")}
                {isOnlyPage ? "" : " on this page"}, oldest first
              </p>
              <ul class="devices">
                {rows.map((row) => (
                  <Device
                    key={row.sessionId}
                    session={row}
                    onRevoke={revoke.bind(undefined, row)}
                  />
                ))}
              </ul>
            </>
          )
        }
      </Loaded>
      <Pager pages={pages} next={query.data?.next} />
    </section>
  );
}

function hintFor({ subject }: User): string {
  return subject === subject.trim()
    ? "The tenant and the user must match exactly, including their case."
    : "The user that you entered begins or ends with a space, and must match exactly.";
}

function OneSession({ sessionId }: { sessionId: string }): VNode {
  const query = useQuery("session", { sessionId }, REFRESH_MS);
  const [dialog, revoke] = useRevocation(query.refresh);
  const { data, failure } = query;
  // The link that led here may be gone, along with the focus.
  useEffect(() => document.querySelector("h1")?.focus(), []);
  return (
    <section>
      <header class="bar">
        <h2>Session {data && data.subject !== "" && ["of ", <UserLink {...data} short />]}</h2>
      </header>
      {dialog}
      {failure?.kind === "not-found" ? (
        <Empty title="No such session">
          Its record was deleted after it ended, or it belongs to a tenant that the caller cannot
          access.
        </Empty>
      ) : (
        <Loaded query={query} needs={REQUIRED_ROLES}>
          {(row) => (
            <ul class="devices">
              <Device session={row} onRevoke={revoke.bind(undefined, row)} />
            </ul>
          )}
        </Loaded>
      )}
    </section>
  );
}

/** Returns the dialog with its report, and the function that opens it. */
function useRevocation(
  refresh: () => void,
): [ComponentChildren, (target: SessionRow | User) => void] {
  const [target, setTarget] = useState<SessionRow | User>();
  const [outcome, setOutcome] = useState<Outcome>();
  function close(result: Outcome | undefined): void {
    setTarget(undefined);
    setOutcome(result && { ...result });
    refresh();
  }
  const parts = (
    <>
      {target && <RevokeDialog target={target} onClose={close} />}
      <Report outcome={outcome} />
    </>
  );
  return [parts, setTarget];
}
