import type { VNode } from "preact";
import { useState } from "preact/hooks";

import type { Api, AuditRow } from "./api.js";
import { Choice, Field, Filters } from "./forms.js";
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
  type ViewProps,
} from "./parts.js";
import { useQuery } from "./query.js";

const AGES = [
  ["", "Any time"],
  [1, "Last hour"],
  [24, "Last 24 hours"],
  [168, "Last 7 days"],
] as const;

const ROUTINE = [
  ["", "Hide"],
  ["show", "Show"],
] as const;

/** Searches the audit trail. */
export function Audit({ params, tenant }: ViewProps): VNode {
  const { subject = "", session = "", hours = "", routine = "" } = params;
  const [searches, setSearches] = useState(0);
  const filter = {
    tenant,
    subject,
    sessionId: session.trim(),
    maxAgeMs: Number(hours) * 3_600_000,
    routine: routine !== "",
  };
  function repeat(): void {
    setSearches(searches + 1);
  }
  const values = { tenant, subject, session, hours, routine };
  return (
    <>
      <Filters view="audit" values={values} action="Search" onRepeat={repeat}>
        <Field label="Tenant" name="tenant" placeholder="All tenants" />
        <Field label="User" name="subject" placeholder="All users" />
        <Field label="Session id" name="session" placeholder="All sessions" />
        <Choice label="Period" name="hours" options={AGES} />
        <Choice label="Updates and anonymous sessions" name="routine" options={ROUTINE} />
      </Filters>
      <Entries key={JSON.stringify([filter, searches])} {...filter} />
    </>
  );
}

function Entries(filter: Omit<Api["audit"]["request"], "cursor">): VNode {
  const pages = usePages();
  const query = useQuery("audit", { ...filter, cursor: pages.cursor });
  const tenants = filter.tenant === "" ? "all tenants" : "this tenant";
  return (
    <section>
      <Loaded query={query} needs={`auditor or admin, with access to ${tenants}`}>
        {({ rows, next }) => {
          if (rows.length > 0) {
            return <Table label="Audit trail" rows={rows} rowKey={keyOf} columns={COLUMNS} />;
          }
          return next === "" ? (
            <Empty title={pages.cursor === "" ? "No matching entries" : "No older entries"}>
              {filter.routine !== true && "Updates and anonymous sessions are hidden."}
            </Empty>
          ) : (
            <Empty title="No matches in this part of the trail">
              Choose Next to search older entries.
            </Empty>
          );
        }}
      </Loaded>
      <Pager pages={pages} next={query.data?.next} />
    </section>
  );
}

function keyOf({ eventId, sessionId }: AuditRow): string {
  return `${eventId} ${sessionId}`;
}

const COLUMNS: Readonly<Record<string, (row: AuditRow) => VNode>> = {
  "Time (UTC)": ({ atMs }) => <Time atMs={atMs} />,
  Action: ({ action, result, status }) => (
    <>
      {result === "" ? action : result} {status !== "OK" && <Badge tone="bad">{status}</Badge>}
      {result !== "" && <small>via {action}</small>}
    </>
  ),
  Caller: ({ caller }) => <Text of={caller} />,
  Tenant: ({ tenant }) => <Text of={tenant} />,
  "User and session": (row) => (
    <>
      {row.subject === "" ? <Text of="" /> : <UserLink {...row} />}
      <small>{row.sessionId !== "" && <SessionLink {...row} />}</small>
    </>
  ),
  "Reason and note": ({ reason, note }) => (
    <>
      <Text of={reason === "" ? note : reason} />
      <small>{reason !== "" && note !== "" && <Text of={note} />}</small>
    </>
  ),
};
