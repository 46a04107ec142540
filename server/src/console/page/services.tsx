import type { VNode } from "preact";

import type { WatcherRow } from "./api.js";
import { countText, durationText } from "./format.js";
import { Badge, Empty, Loaded, Pager, Table, Text, usePages, type ViewProps } from "./parts.js";
import { useQuery } from "./query.js";

/** Lists the clients of each authority instance. */
export function Services({ info }: ViewProps): VNode {
  return (
    <>
      {info.targets.map((target) => (
        <Instance key={target} target={target} />
      ))}
      <p class="muted">
        Each section shows the clients of one instance, even if its address is a load balancer or a
        DNS name with several addresses. To see all clients, start the console with one{" "}
        <code>--target</code> for each instance.
      </p>
    </>
  );
}

function Instance({ target }: { target: string }): VNode {
  const pages = usePages();
  const query = useQuery("watchers", { target, cursor: pages.cursor }, 2000);
  return (
    <section aria-label={`Instance ${target}`}>
      <header class="bar">
        <h2>
          Instance <Text of={target} />
        </h2>
        {query.data && <span class="muted">{countText(query.data.total, "client")}</span>}
      </header>
      <Loaded query={query} needs="auditor or admin, with access to all tenants">
        {({ rows }) =>
          rows.length === 0 ? (
            <Empty title="No connected services">
              A service appears here once its SDK caches validations or watches revocations.
            </Empty>
          ) : (
            <Table
              label={`Clients of ${target}`}
              rows={rows}
              rowKey={(row) => `${row.name} ${row.instanceId}`}
              columns={{
                Service: (row) => (
                  <>
                    <strong>
                      <Text of={row.name} />
                    </strong>
                    <small>
                      <Text of={row.instanceId} />
                    </small>
                  </>
                ),
                Caller: ({ caller }) => <Text of={caller} />,
                Lag: lagOf,
                Connection: connectionOf,
                "Last sync": ({ lastSyncAgeMs: ms }) => (
                  <Text of={ms === undefined ? "" : `${durationText(ms)} ago`} />
                ),
                SDK: ({ sdkVersion }) => <Text of={sdkVersion} />,
              }}
            />
          )
        }
      </Loaded>
      <Pager pages={pages} next={query.data?.next} />
    </section>
  );
}

function connectionOf({ streaming }: WatcherRow): VNode {
  if (streaming) return <>Streaming</>;
  return (
    <>
      Sync requests only
      <small>Its stream is on another instance, or closed</small>
    </>
  );
}

function lagOf({ lagEvents, staleAccepts }: WatcherRow): VNode {
  return (
    <>
      {lagEvents === 0 ? (
        <Badge tone="good">Up to date</Badge>
      ) : (
        <Badge tone="warn">{`${countText(lagEvents, "event")} behind`}</Badge>
      )}
      {staleAccepts !== undefined && (
        <small>Allows stale results, and has accepted {staleAccepts}</small>
      )}
    </>
  );
}
