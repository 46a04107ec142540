import type { ComponentChildren, VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";

import type { EndRow, SessionRow, User } from "./api.js";
import { type Outcome, Report } from "./confirm.js";
import { Device } from "./device.js";
import { countText } from "./format.js";
import { Field, Filters } from "./forms.js";
import {
  Empty,
  Loaded,
  Pager,
  SESSION_ID,
  Text,
  usePages,
  UserLink,
  type ViewProps,
} from "./parts.js";
import { useQuery } from "./query.js";
import { RevokeDialog } from "./revoke.js";
import { linkTo } from "./route.js";
import { AddressSessions, EndedSessions, RecentSessions } from "./session-lists.js";

const REFRESH_MS = 5000;
/** The search for ended sessions is expensive. A revocation here repeats it at once. */
const ENDED_REFRESH_MS = 30_000;
const REQUIRED_ROLES = "auditor, revoker, issuer or admin, with access to this tenant";

const ONLY_SESSION_ID = new RegExp(`^${SESSION_ID}$`);
/** About as long as a session id, and in mixed case. */
const NEARLY_SESSION_ID = /^(?=.*[A-Z])(?=.*[a-z])[^\s@]{23,25}$/;
const IP = String.raw`\d+(?:\.\d+){3}|(?:[\da-f]{0,4}:){2,8}(?:[\da-f]{0,4}|[\d.]+)`;
const PARTIAL_IP = String.raw`\d+(?:\.\d+){1,2}\.?|[\da-f]{4}:[\da-f]{1,4}`;
/** An address or a range, including a mistyped one, which must not be taken for a user. */
const IP_ADDRESS = new RegExp(
  String.raw`^(?:\[?(?:${IP})(?:%[\w.~-]+)?\]?(?::\d+)?\s*(?:$|[/*-])|(?:${PARTIAL_IP})(?:\*|/\d+$))`,
  "i",
);

/** Lists recent sessions, or shows the user, session or address that a search or a link names. */
export function Users({ info, params, tenant }: ViewProps): VNode {
  const { q = "" } = params;
  const { subject = "", session = "", address = "" } = q === "" ? params : classify(q);
  const [searches, setSearches] = useState(0);
  const key = JSON.stringify([tenant, subject, session, address, searches]);
  function repeat(): void {
    setSearches(searches + 1);
  }
  function results(): VNode {
    if (session !== "") return <OneSession key={key} tenant={tenant} sessionId={session} />;
    if (address !== "") return <AddressSessions key={key} tenant={tenant} address={address} />;
    if (subject === "") return <RecentSessions key={key} tenant={tenant} />;
    if (tenant === "")
      return (
        <Empty title="Enter the user's tenant">
          A user id is unique only within a tenant. {sessionIdHint(subject)}
        </Empty>
      );
    return <Devices key={key} tenant={tenant} subject={subject} />;
  }
  const text = [q, session, address, subject].find((value) => value !== "") ?? "";
  return (
    <>
      <Filters view="users" values={{ tenant, q: text }} action="Search" onRepeat={repeat}>
        <Field label="Tenant" name="tenant" placeholder="All tenants" />
        <Field
          label="User, session id or IP address"
          name="q"
          placeholder="Exact value or IP range"
        />
      </Filters>
      {text === "" && info.sampleUsers.length > 0 && (
        <p class="samples">
          Sample users:
          {info.sampleUsers.map((name) => (
            <UserLink tenant={info.tenant} subject={name} />
          ))}
        </p>
      )}
      {results()}
      {q !== "" && subject === "" && (
        <a href={linkTo("users", { tenant, subject: q })}>Search for a user with this id instead</a>
      )}
    </>
  );
}

/** Guesses what the search box holds. A user id can have any form, and keeps its spaces. */
function classify(text: string): ViewProps["params"] {
  const trimmed = text.trim();
  if (ONLY_SESSION_ID.test(trimmed)) return { session: trimmed };
  return IP_ADDRESS.test(trimmed) ? { address: trimmed } : { subject: text };
}

function Devices(user: User): VNode {
  const pages = usePages();
  const query = useQuery("sessions", { ...user, cursor: pages.cursor }, REFRESH_MS);
  const ended = useQuery("ended", user, ENDED_REFRESH_MS);
  const [dialog, revoke] = useRevocation(() => {
    query.refresh();
    ended.refresh();
  });
  const isOnlyPage = pages.cursor === "" && query.data?.next === "";
  const wasFound = useRef(false);
  if (query.data?.rows[0]) wasFound.current = true;
  const isUser = wasFound.current || !IP_ADDRESS.test(user.subject.trim());
  // The history is read again at once when the active sessions change.
  const active = query.data?.rows.map(({ sessionId }) => sessionId).join();
  const lastActive = useRef(active);
  useEffect(() => {
    if (active !== undefined && lastActive.current !== undefined) ended.refresh();
    lastActive.current = active;
  }, [active]);
  function whyEmpty(): string {
    if (wasFound.current || ended.data?.rows.some(provesSession) === true) {
      return "All sessions have ended.";
    }
    return (ended.data ?? ended.failure) ? hintFor(user) : "";
  }
  return (
    <>
      <section>
        <header class="bar">
          <h2>
            <Text of={user.subject} short />
          </h2>
          <a href={linkTo("audit", { ...user })}>Audit trail of this user</a>
          {query.data && isUser && (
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
                {isOnlyPage && whyEmpty()}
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
      {(query.data ?? ended.data) && <EndedSessions tenant={user.tenant} query={ended} />}
    </>
  );
}

/** A revocation of all sessions alone is no proof, because it is also stored for a mistyped user. */
function provesSession({ sessionId, candidates }: EndRow): boolean {
  return sessionId !== "" || candidates === "some";
}

function hintFor({ tenant, subject }: User): string {
  const rule = [tenant, subject].every((value) => value === value.trim())
    ? "The tenant and the user must match exactly, including their case."
    : "The tenant or the user begins or ends with a space, and must match exactly.";
  return `The search has a typo, or any earlier sessions have ended. ${rule} ${sessionIdHint(subject)}`;
}

/** A typo can break the format of a session id, which is then taken for a user id. */
function sessionIdHint(subject: string): string {
  return NEARLY_SESSION_ID.test(subject) && !ONLY_SESSION_ID.test(subject)
    ? "If you meant a session id, it has a typo: an id has 24 letters and digits, and starts with 00 to 0f."
    : "";
}

function OneSession({ tenant, sessionId }: { tenant: string; sessionId: string }): VNode {
  const query = useQuery("session", { sessionId }, REFRESH_MS);
  const [dialog, revoke] = useRevocation(query.refresh);
  const { data, failure } = query;
  return (
    <section>
      <header class="bar">
        <h2>Session {data && data.subject !== "" && ["of ", <UserLink {...data} short />]}</h2>
      </header>
      {dialog}
      {failure?.kind === "not-found" ? (
        <Empty title="No such session">
          Check the id for a typo, because the session that you mean may still be active. If the id
          is right, the session's record was deleted after it ended, or it belongs to a tenant that
          the caller cannot access. The{" "}
          <a href={linkTo("audit", { tenant, session: sessionId })}>audit trail of this session</a>{" "}
          may still have its user and its end.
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
