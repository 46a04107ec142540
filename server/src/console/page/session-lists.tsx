import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

import type { EndRow, Excerpt, ListedRow } from "./api.js";
import { moveFocus } from "./focus.js";
import {
  Badge,
  Empty,
  Loaded,
  Pager,
  SessionLink,
  Table,
  Text,
  Time,
  usePages,
  UserLink,
} from "./parts.js";
import { type Query, useQuery } from "./query.js";
import { linkTo } from "./route.js";

const ENDED_SHOWN = 10;

/** The newest sessions of a tenant, or of all tenants. */
export function RecentSessions({ tenant }: { tenant: string }): VNode {
  const query = useQuery("recent", { tenant }, 30_000);
  return (
    <Extra title="Recent sessions" query={query} tenant={tenant}>
      {({ rows, isPartial }) => (
        <>
          <p class="muted">
            The latest logins in the audit trail, newest first.
            {isPartial && " Only its newest entries were searched, so earlier logins are missing."}
          </p>
          {rows.length === 0 ? (
            <Empty title="No recent logins" />
          ) : (
            <Table label="Recent sessions" rows={rows} rowKey={keyOf} columns={LISTED} />
          )}
        </>
      )}
    </Extra>
  );
}

/** The stored sessions that were created from an IP address or range. */
export function AddressSessions(search: { tenant: string; address: string }): VNode {
  const pages = usePages();
  const query = useQuery("address", { ...search, cursor: pages.cursor });
  return (
    <section>
      <h2>
        Sessions from <Text of={search.address} short />
      </h2>
      <Loaded query={query} needs={auditorOf(search.tenant)}>
        {({ rows, next }) => (
          <>
            {next !== "" && (
              <p class="notice warn">
                The search is not finished. Choose Next to search more sessions.
              </p>
            )}
            {rows.length > 0 && (
              <Table
                label="Sessions from this address"
                rows={rows}
                rowKey={keyOf}
                columns={LISTED}
              />
            )}
            {rows.length === 0 && next === "" && (
              <Empty
                title={pages.cursor === "" ? "No session has this address" : "No more sessions"}
              >
                A session has the address of its login, if your service supplied it. Ended sessions
                are found until their records are deleted.
              </Empty>
            )}
          </>
        )}
      </Loaded>
      <Pager pages={pages} next={query.data?.next} />
    </section>
  );
}

/** How a user's sessions ended. */
export function EndedSessions(props: { tenant: string; query: Query<Excerpt<EndRow>> }): VNode {
  const { tenant, query } = props;
  const [shown, setShown] = useState(ENDED_SHOWN);
  const toggle = useRef<HTMLButtonElement>(null);
  // The added rows push the button out of view, so the first of them takes the focus.
  useLayoutEffect(() => {
    moveFocus(toggle.current?.closest("section")?.querySelector("tbody")?.rows[ENDED_SHOWN]);
  }, [shown]);
  const columns: Readonly<Record<string, (row: EndRow) => ComponentChildren>> = {
    "Ended (UTC)": ({ atMs, reason }) => [reason === undefined && "after ", <Time atMs={atMs} />],
    Reason: ({ reason, caller, note }) => (
      <>
        <Text
          of={reason ?? ""}
          or={reason === "" ? "revoked without a reason" : "not recorded for this user"}
        />
        <small>{caller !== "" && ["by the caller ", <Text of={caller} short />]}</small>
        <small>{note !== "" && <Text of={note} short />}</small>
      </>
    ),
    Device: ({ candidates, record }) =>
      candidates === undefined ? deviceCell(record ?? "deleted") : scopeCell(candidates),
    Address: ({ record }) => <Text of={record?.address ?? ""} short />,
    Session: ({ sessionId }) =>
      sessionId === "" ? <Text of="" /> : <SessionLink {...{ tenant, sessionId }} />,
  };
  function showAll(): void {
    setShown(shown === ENDED_SHOWN ? Infinity : ENDED_SHOWN);
  }
  return (
    <Extra title="Ended sessions" query={query} tenant={tenant}>
      {({ rows, isPartial }) => (
        <>
          {isPartial && (
            <p class="notice warn">
              This history is incomplete, because only part of the stored data could be searched.
            </p>
          )}
          {rows.length === 0 ? (
            <Empty title="No ended sessions found" />
          ) : (
            <Table
              label="Ended sessions"
              rows={rows.slice(0, shown)}
              rowKey={keyOf}
              columns={columns}
            />
          )}
          {rows.length > ENDED_SHOWN && (
            <p>
              <button class="quiet" ref={toggle} onClick={showAll}>
                {shown === ENDED_SHOWN ? `Show all ${rows.length}` : "Show fewer"}
              </button>
            </p>
          )}
          <small>
            Older sessions may be missing. A device is known until its policy's retention ends (10
            minutes by default), and a reason while the audit trail has it. After the retention, a
            revocation of many users appears only in the{" "}
            <a href={linkTo("audit", { tenant })}>whole audit trail</a>.
          </small>
        </>
      )}
    </Extra>
  );
}

/** A section that the operator did not ask for, so a missing role is a note and not an error. */
function Extra<Data>(props: {
  title: string;
  tenant: string;
  query: Query<Data>;
  children: (data: Data) => ComponentChildren;
}): VNode {
  const needs = auditorOf(props.tenant);
  return (
    <section>
      <h2>{props.title}</h2>
      {props.query.failure?.kind === "denied" ? (
        <p class="muted">
          This list needs the role {needs}. {props.tenant === "" && "Try entering a tenant."}
        </p>
      ) : (
        <Loaded query={props.query} needs={needs}>
          {props.children}
        </Loaded>
      )}
    </section>
  );
}

function auditorOf(tenant: string): string {
  return `auditor or admin, with access to ${tenant === "" ? "all tenants" : "this tenant"}`;
}

const LISTED: Readonly<Record<string, (row: ListedRow) => ComponentChildren>> = {
  "Started (UTC)": ({ atMs }) => <Time atMs={atMs} />,
  User: (row) => (
    <>
      {row.subject === "" ? <Text of="" or="anonymous" /> : <UserLink {...row} short />}
      <small>
        <Text of={row.tenant} short />
      </small>
    </>
  ),
  Device: ({ record }) => deviceCell(record),
  Address: ({ record }) => <Text of={typeof record === "object" ? record.address : ""} short />,
  Session: (row) => {
    const state =
      typeof row.record === "object"
        ? row.record.state
        : row.record === "deleted"
          ? "ended"
          : "unknown";
    return [
      <SessionLink {...row} />,
      <small>
        <Badge tone={state === "active" ? "good" : "warn"}>{state}</Badge>
      </small>,
    ];
  },
};

function keyOf({ sessionId, atMs }: ListedRow | EndRow): string | number {
  return sessionId === "" ? atMs : sessionId;
}

function scopeCell(candidates: EndRow["candidates"]): ComponentChildren {
  if (candidates === "none") return "No session matched";
  const doubt = candidates === "some" ? "which sessions" : "whether a session";
  return ["All devices, unless exempted", <small>Cannot tell {doubt} matched</small>];
}

function deviceCell(record: ListedRow["record"]): VNode {
  if (record === "deleted") return <Text of="" or="Unknown, no record" />;
  if (record === "unreadable") return <Text of="" or="Unknown, unreadable record" />;
  return (
    <>
      <Text of={record.browser} or="Unknown browser" short />
      <small>{record.deviceName !== "" && <Text of={record.deviceName} short />}</small>
    </>
  );
}
