import type { ListWatchersRequest, ListWatchersResponse, Watcher } from "@coatcheck/proto";

import type { RevocationHub } from "../../revocations/log/revocation-hub.ts";
import type { WatcherRegistry } from "../../revocations/stream/watcher-registry.ts";
import { clientKey, type WatcherIdentity } from "../../revocations/stream/watcher-types.ts";
import type {
  SyncClient,
  SyncClientRegistry,
} from "../../revocations/sync/sync-client-registry.ts";
import { millisToDuration, toWireRevision } from "../../session/codec/convert.ts";
import { LIST_WATCHERS_RULES, WATCHERS_PAGE_MAX } from "../validation/admin-rules.ts";
import { enforceRules, invalidPageToken } from "../validation/field-rules.ts";

export interface WatchersContext {
  readonly watchers: WatcherRegistry;
  readonly syncClients: SyncClientRegistry;
  readonly hub: RevocationHub;
}

/** One row of the list. It is converted only if it is on the requested page. */
interface Row {
  /** The row's sort key, compared as a string. */
  readonly sortKey: string;
  readonly toWire: () => Watcher;
}

/**
 * Lists this authority instance's open streams, followed by the clients that recently sent it a
 * Sync but have no stream here. Their stream may be on another instance or disconnected. Sort keys
 * are stable, so changes between two pages do not duplicate or skip other rows.
 */
export function listWatchers(
  context: WatchersContext,
  request: ListWatchersRequest,
): ListWatchersResponse {
  enforceRules(LIST_WATCHERS_RULES, request);
  const after = parsePageToken(request.pageToken);
  const rows = listRows(context);
  const remaining = rows
    .filter(({ sortKey }) => sortKey > after)
    .sort((a, b) => (a.sortKey < b.sortKey ? -1 : 1));
  const page = remaining.slice(0, request.pageSize === 0 ? WATCHERS_PAGE_MAX : request.pageSize);
  return {
    watchers: page.map(({ toWire }) => toWire()),
    nextPageToken:
      remaining.length > page.length ? formatPageToken(page.at(-1)?.sortKey ?? "") : "",
    totalSize: rows.length,
  };
}

function listRows({ watchers, syncClients, hub }: WatchersContext): Row[] {
  const clientsByKey = new Map(syncClients.list().map((one) => [clientKey(one.identity), one]));
  const streamRows = watchers.list().map(({ number, identity, position, lagEvents }): Row => ({
    sortKey: `1 ${String(number).padStart(SORT_KEY_DIGITS, "0")}`,
    toWire: () => ({
      ...describe(identity, clientsByKey.get(clientKey(identity))),
      position: position.map(toWireRevision),
      lagEvents: BigInt(lagEvents),
      streaming: true,
    }),
  }));
  const syncOnlyRows = [...clientsByKey]
    .filter(([key]) => !watchers.isStreaming(key))
    .map(([key, instance]): Row => ({
      sortKey: `2 ${key}`,
      toWire: () => ({
        ...describe(instance.identity, instance),
        position: instance.position.map(toWireRevision),
        // The position is that of the client's last Sync, so the lag may be overstated.
        lagEvents: BigInt(hub.countEventsAfter(instance.position)),
        streaming: false,
      }),
    }));
  return [...streamRows, ...syncOnlyRows];
}

function describe(
  identity: WatcherIdentity,
  instance: SyncClient | undefined,
): Omit<Watcher, "position" | "lagEvents" | "streaming"> {
  return {
    caller: identity.caller,
    clientName: identity.clientName,
    instanceId: identity.instanceId,
    sdkVersion: identity.sdkVersion,
    lastSyncAge:
      instance === undefined ? undefined : millisToDuration(Math.floor(instance.lastSyncAgeMs)),
    staleAllowed: instance?.staleAllowed ?? false,
    staleAccepts: BigInt(instance?.staleAccepts ?? 0),
  };
}

// The number of digits in the largest safe integer.
const SORT_KEY_DIGITS = 16;
/** The maximum length of a page token, which must fit a watcher's identity. */
const PAGE_TOKEN_CHARS_MAX = 2048;

function formatPageToken(sortKey: string): string {
  return Buffer.from(sortKey).toString("base64url");
}

// A page token is only a position in the list, so forging one grants no access.
function parsePageToken(text: string): string {
  const sortKey = Buffer.from(text.slice(0, PAGE_TOKEN_CHARS_MAX), "base64url").toString();
  if (text !== "" && (text.length > PAGE_TOKEN_CHARS_MAX || !/^[12] ./.test(sortKey))) {
    throw invalidPageToken();
  }
  return sortKey;
}
