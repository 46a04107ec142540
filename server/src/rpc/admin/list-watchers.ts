import type { ListWatchersRequest, ListWatchersResponse, Watcher } from "@coatcheck/proto";

import { millisToDuration, toWireRevision } from "../../codec/convert.js";
import type { WatcherRegistry } from "../../watch/stream/watcher-registry.js";
import { instanceKey, type WatcherIdentity } from "../../watch/stream/watcher-state.js";
import type { SyncedInstance, SyncedInstances } from "../../watch/sync/synced-instances.js";
import type { RevocationHub } from "../../watch/tail/revocation-hub.js";
import { LIST_WATCHERS_RULES, WATCHERS_PAGE_MAX } from "../rules/admin-rules.js";
import { enforceRules, invalidField } from "../rules/field-rules.js";

/** The parts that ListWatchers reads. */
export interface WatchersEnvironment {
  readonly watchers: WatcherRegistry;
  readonly instances: SyncedInstances;
  readonly hub: RevocationHub;
}

/** One line of the list, made only where it is on the page. */
interface Line {
  /** The place of the line in the list: lines go by it as texts do. */
  readonly place: string;
  readonly toWire: () => Watcher;
}

/**
 * Lists every open stream of this replica, and then every instance without one that synced
 * with it lately: its stream may be at another replica, or cut. A line keeps its place, so
 * that what comes and goes between two pages makes no other line appear twice or not at all.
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
  const synced = new Map(instances.list().map((one) => [instanceKey(one.identity), one]));
  const streams = watchers.list().map(({ number, identity, position, lagEvents }): Line => ({
    place: `1 ${String(number).padStart(PLACE_DIGITS, "0")}`,
    toWire: () => ({
      ...describe(identity, synced.get(instanceKey(identity))),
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
        // As of its last Sync, which took it to the heads of then.
        lagEvents: BigInt(hub.lagOf(instance.position)),
        streaming: false,
      }),
    }));
  return [...streams, ...others];
}

function describe(
  identity: WatcherIdentity,
  instance: SyncedInstance | undefined,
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

// As many as the largest whole number has.
const PLACE_DIGITS = 16;
/** The length of a page token: the names of a watcher fit. */
const PAGE_TOKEN_CHARS_MAX = 2048;

function formatPageToken(place: string): string {
  return Buffer.from(place).toString("base64url");
}

// A place in a list and nothing else: a forged one only chooses where to read on.
function parsePageToken(text: string): string {
  const place = Buffer.from(text.slice(0, PAGE_TOKEN_CHARS_MAX), "base64url").toString();
  if (text !== "" && (text.length > PAGE_TOKEN_CHARS_MAX || !/^[12] ./.test(place))) {
    throw invalidField("page_token", "empty or the next_page_token of the previous response");
  }
  return place;
}
