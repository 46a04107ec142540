import type { ComponentChildren, VNode } from "preact";
import { useContext, useEffect, useMemo, useState } from "preact/hooks";

import type { Feed, FeedRow } from "./api.js";
import { clockText, countText, timeText } from "./format.js";
import { Badge, Empty, Loaded, Outage, SessionLink, Table, Text, UserLink } from "./parts.js";
import { useQuery } from "./query.js";

/** Shows revocations as they happen. */
export function Revocations(): VNode {
  const query = useQuery("revocations", {}, 1000);
  const [paused, setPaused] = useState<Feed>();
  const feed = useMemo(() => query.data && toBrowserClock(query.data), [query.data]);
  const outage = useContext(Outage);
  const failure = query.failure ?? feed?.failure ?? outage;
  const visibleFeed = useUnexpired(paused ?? feed);
  const data =
    failure !== undefined && visibleFeed?.rows.length === 0 && !paused ? undefined : visibleFeed;
  function toggle(): void {
    setPaused(paused ? undefined : feed);
  }
  return (
    <Loaded query={{ ...query, data, failure }} needs="validator or admin">
      {({ rows, discarded }) => (
        <section>
          <header class="bar">
            <div role="status">
              {paused && <Badge tone="warn">Paused</Badge>}
              {!paused && failure && <Badge tone="warn">Outdated</Badge>}
              {!paused && !failure && <Badge tone="good">Live</Badge>}
            </div>
            <button class="quiet" onClick={toggle}>
              {paused ? "Resume" : "Pause"}
            </button>
          </header>
          {rows.length === 0 ? (
            <Empty title={discarded === 0 ? "No revocations yet" : "No recent revocations"}>
              Revocations appear here as they happen. The audit trail has earlier ones.
            </Empty>
          ) : (
            <Table
              label="Revocations"
              rows={rows}
              rowKey={(row) => row.number}
              // An expired row may name an erased user.
              dropsFocusedRow
              columns={{
                "Time (UTC)": ({ atMs }) => <time title={timeText(atMs)}>{clockText(atMs)}</time>,
                Event: eventOf,
                Tenant: ({ tenant }) => <Text of={tenant} />,
                Reason: ({ reason }) => <Text of={reason} />,
                "Initiated by": ({ initiator }) => <Text of={initiator} />,
              }}
            />
          )}
          {discarded > 0 && (
            <p class="muted">
              Not shown: {countText(discarded, "older event")}. See the audit trail.
            </p>
          )}
        </section>
      )}
    </Loaded>
  );
}

function toBrowserClock(feed: Feed): Feed {
  const nowMs = Date.now();
  const aheadMs = nowMs - feed.nowMs;
  const rows = feed.rows.map((row) => ({ ...row, expiresAtMs: row.expiresAtMs + aheadMs }));
  return { ...feed, rows, nowMs };
}

/** Omits expired rows, which the page still holds while it is paused, hidden or disconnected. */
function useUnexpired(feed: Feed | undefined): Feed | undefined {
  const [, setTime] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => {
      setTime(Date.now());
    }, 5000);
    return () => {
      clearInterval(timer);
    };
  }, []);
  if (feed === undefined) return undefined;
  const rows = feed.rows.filter(({ expiresAtMs }) => expiresAtMs > Date.now());
  return { ...feed, rows, discarded: feed.discarded + feed.rows.length - rows.length };
}

function eventOf(row: FeedRow): ComponentChildren {
  if (row.kind === "gap") {
    return (
      <>
        <Badge tone="warn">Gap</Badge> Revocations may be missing here. See the audit trail.
      </>
    );
  }
  return (
    <>
      {row.scope === "session" && ["Session ", <SessionLink {...row} />]}
      {row.scope === "subject" && ["All sessions of ", <UserLink {...row} />]}
      {row.scope === "tenant" && <strong>Sessions of the whole tenant</strong>}
      {row.scope === "all" && <strong>All sessions of every tenant</strong>}
      {row.kind === "changed" && <small>Changed: some of them may have been revoked</small>}
      {row.detail !== "" && (
        <small>
          <Text of={row.detail} />
        </small>
      )}
    </>
  );
}
