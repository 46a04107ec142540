import type { ListWatchersRequest, ListWatchersResponse, Watcher } from "@coatcheck/proto";

import type { RevocationHub } from "../../revocations/log/revocation-hub.js";
import type { WatcherRegistry } from "../../revocations/stream/watcher-registry.js";
import { clientKey, type WatcherIdentity } from "../../revocations/stream/watcher-types.js";
import type {
  SyncClient,
  SyncClientRegistry,
} from "../../revocations/sync/sync-client-registry.js";
import { millisToDuration, toWireRevision } from "../../session/codec/convert.js";
import { LIST_WATCHERS_RULES, WATCHERS_PAGE_MAX } from "../validation/admin-rules.js";
import { enforceRules, invalidField } from "../validation/field-rules.js";

/** The dependencies of the ListWatchers handler. */
export interface WatchersEnvironment {
  readonly watchers: WatcherRegistry;
  readonly instances: SyncClientRegistry;
  readonly hub: RevocationHub;
}

/** One row of the list. It is converted only if it is on the requested page. */
interface Line {
  /** The row's sort key, compared as a string. */
  readonly place: string;
  readonly toWire: () => Watcher;
}

/**
 * Lists this authority instance's open streams, followed by the clients that recently sent it a
 * Sync but have no stream here. Their stream may be on another instance or disconnected. Sort keys
 * are stable, so changes between two pages do not duplicate or skip other rows.
 */
export function listWatchers(
  environment: WatchersEnvironment,
  request: ListWatchersRequest,
): ListWatchersResponse {
  enforceRules(LIST_WATCHERS_RULES, request);
  const after = parsePageToken(request.pageToken);
  const lines = linesOf(environment);
  const left = lines
    .filter(({ place }) => place > after)
    .sort((a, b) => (a.place < b.place ? -1 : 1));
  const page = left.slice(0, request.pageSize === 0 ? WATCHERS_PAGE_MAX : request.pageSize);
  return {
    watchers: page.map(({ toWire }) => toWire()),
    nextPageToken: left.length > page.length ? formatPageToken(page.at(-1)?.place ?? "") : "",
    totalSize: lines.length,
  };
}

function linesOf({ watchers, instances, hub }: WatchersEnvironment): Line[] {
  const synced = new Map(instances.list().map((one) => [clientKey(one.identity), one]));
  const streams = watchers.list().map(({ number, identity, position, lagEvents }): Line => ({
    place: `1 ${String(number).padStart(PLACE_DIGITS, "0")}`,
    toWire: () => ({
      ...describe(identity, synced.get(clientKey(identity))),
      position: position.map(toWireRevision),
      lagEvents: BigInt(lagEvents),
      streaming: true,
    }),
  }));
  const others = [...synced]
    .filter(([key]) => !watchers.isStreaming(key))
    .map(([key, instance]): Line => ({
      place: `2 ${key}`,
      toWire: () => ({
        ...describe(instance.identity, instance),
        position: instance.position.map(toWireRevision),
        // The position is that of the client's last Sync, so the lag may be overstated.
        lagEvents: BigInt(hub.lagOf(instance.position)),
        streaming: false,
      }),
    }));
  return [...streams, ...others];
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
const PLACE_DIGITS = 16;
/** The maximum length of a page token, which must fit a watcher's identity. */
const PAGE_TOKEN_CHARS_MAX = 2048;

function formatPageToken(place: string): string {
  return Buffer.from(place).toString("base64url");
}

// A page token is only a position in the list, so forging one grants no access.
function parsePageToken(text: string): string {
  const place = Buffer.from(text.slice(0, PAGE_TOKEN_CHARS_MAX), "base64url").toString();
  if (text !== "" && (text.length > PAGE_TOKEN_CHARS_MAX || !/^[12] ./.test(place))) {
    throw invalidField("page_token", "empty or the next_page_token of the previous response");
  }
  return place;
}
