import type { ClientStatus } from "./client-status.ts";

/*
 * The list of all SDK metrics. docs/reference/metrics.md is generated from it, and a test compares
 * both with the metrics that are actually collected.
 *
 * Label values come from fixed sets, and are never a session, token, subject or tenant (S-46).
 * Several clients in one process share each series: counts are summed, and ages use the maximum.
 */

/** A value, and its label if the instrument has one. */
type Sample = readonly [value: number, label?: string];

/** A metric, and the function that reads it from a status. */
export interface Instrument {
  readonly name: string;
  readonly kind: "counter" | "gauge";
  /** The unit in UCUM: `s` for seconds, `{…}` for things that are counted. */
  readonly unit: string;
  /** The name of its label; undefined if it has none. */
  readonly label?: string;
  readonly meaning: string;
  /** How to combine the values of several clients. By default, they are summed. */
  readonly combine?: "max";
  readonly read: (status: ClientStatus) => readonly Sample[];
}

export const INSTRUMENTS: readonly Instrument[] = [
  {
    name: "coatcheck_client_validations_total",
    kind: "counter",
    unit: "{answer}",
    label: "answer",
    meaning:
      "Validations by result. `hit` means that the cache accepted the session, and `denied` that the cache rejected it as revoked. `miss` means that the SDK had to call the authority. A miss that got no usable response is also counted as `unavailable` or `stale`",
    read: ({ counters }) => [
      [counters.hits, "hit"],
      [counters.misses, "miss"],
      [counters.deniedFromMemory, "denied"],
      [counters.unavailable, "unavailable"],
      [counters.staleAccepts, "stale"],
    ],
  },
  {
    name: "coatcheck_client_state",
    kind: "gauge",
    unit: "{client}",
    label: "state",
    meaning:
      "SDK clients by cache state: `fresh` (cache lease valid), `jeopardy` (lease expired, so revocations may have been missed) or `cold` (not yet synchronized with the authority)",
    read: ({ state }) =>
      (["fresh", "jeopardy", "cold"] as const).map((each) => [each === state ? 1 : 0, each]),
  },
  {
    name: "coatcheck_client_lease_age_seconds",
    kind: "gauge",
    unit: "s",
    meaning:
      "Age of the client's oldest cache lease (its permission to use the cache for one partition), or infinity if a partition has none. A lease expires when its age exceeds the staleness bound",
    combine: "max",
    read: ({ partitions }) => [
      [Math.max(...partitions.map(({ leaseAgeMs = Infinity }) => leaseAgeMs)) / 1000],
    ],
  },
  {
    name: "coatcheck_client_feed_age_seconds",
    kind: "gauge",
    unit: "s",
    meaning:
      "Time since the client last received a response to a Sync request or a message on the watch stream; infinity until the first one arrives",
    combine: "max",
    read: ({ silentForMs = Infinity }) => [[silentForMs / 1000]],
  },
  {
    name: "coatcheck_client_watch_lag_seconds",
    kind: "gauge",
    unit: "s",
    meaning: "Age of the oldest event that a `watch()` loop has not handled, or 0 if there is none",
    combine: "max",
    read: ({ watchLagMs }) => [[watchLagMs / 1000]],
  },
  {
    name: "coatcheck_client_staleness_bound_seconds",
    kind: "gauge",
    unit: "s",
    meaning:
      "The client's current staleness bound: the longest time for which its cache may accept a revoked session",
    combine: "max",
    read: ({ maxStalenessMs }) => [[maxStalenessMs / 1000]],
  },
  {
    name: "coatcheck_client_fresh_partitions",
    kind: "gauge",
    unit: "{partition}",
    meaning: "Partitions for which the client may currently use its cache, out of 16 per client",
    read: ({ partitions }) => [[partitions.filter(({ state }) => state === "fresh").length]],
  },
  {
    name: "coatcheck_client_streams",
    kind: "gauge",
    unit: "{stream}",
    meaning: "Open watch streams",
    read: ({ isStreaming }) => [[isStreaming ? 1 : 0]],
  },
  {
    name: "coatcheck_client_entries",
    kind: "gauge",
    unit: "{session}",
    meaning: "Sessions in the cache",
    read: ({ entries }) => [[entries]],
  },
  {
    name: "coatcheck_client_tombstones",
    kind: "gauge",
    unit: "{session}",
    meaning:
      "Revoked sessions that the cache remembers, so that it can reject them without calling the authority",
    read: ({ tombstones }) => [[tombstones]],
  },
  {
    name: "coatcheck_client_calls_in_flight",
    kind: "gauge",
    unit: "{call}",
    meaning: "Validations that are waiting for a response from the authority",
    read: ({ inFlight }) => [[inFlight]],
  },
  {
    name: "coatcheck_client_followers",
    kind: "gauge",
    unit: "{session}",
    meaning:
      "Long-lived connections, such as WebSockets, whose session an adapter or `follow()` watches",
    read: ({ followers }) => [[followers]],
  },
  {
    name: "coatcheck_client_fills_refused_total",
    kind: "counter",
    unit: "{answer}",
    label: "reason",
    meaning: "Successful validations whose result could not be cached, by reason",
    read: ({ counters }) => each(counters.fillsRefused),
  },
  {
    name: "coatcheck_client_answers_discarded_total",
    kind: "counter",
    unit: "{answer}",
    label: "reason",
    meaning:
      "Validation responses that were discarded because they arrived too late (`too-old`), were older than revocation events that the client had already processed (`behind`), or were malformed (`unusable`)",
    read: ({ counters }) => each(counters.discarded),
  },
  {
    name: "coatcheck_client_signed_sessions_total",
    kind: "counter",
    unit: "{session}",
    label: "result",
    meaning:
      "Signed sessions whose token had no usable cache entry. `used` means that one filled a cache entry. Any other result is the cause for which one was ignored, as the runbook explains",
    read: ({ counters }) => [
      [counters.signedSessionsUsed, "used"],
      ...each(counters.signedSessionsIgnored),
    ],
  },
  {
    name: "coatcheck_client_resets_total",
    kind: "counter",
    unit: "{partition}",
    label: "cause",
    meaning:
      "Times that the client could not continue reading a partition's revocation log and had to revalidate its cached sessions, by cause. `first` is the initial synchronization",
    read: ({ counters }) => each(counters.resets),
  },
  {
    name: "coatcheck_client_syncs_total",
    kind: "counter",
    unit: "{sync}",
    label: "result",
    meaning:
      "Sync requests, which fetch missed revocations and renew the cache lease, by result (`ok` or `failed`)",
    read: ({ counters }) => [
      [counters.syncs - counters.syncFailures, "ok"],
      [counters.syncFailures, "failed"],
    ],
  },
  {
    name: "coatcheck_client_stream_changes_total",
    kind: "counter",
    unit: "{stream}",
    label: "change",
    meaning:
      "Watch streams that `opened` or `ended`. A failed attempt to open one counts as `ended`",
    read: ({ counters }) => [
      [counters.streamsOpened, "opened"],
      [counters.streamsEnded, "ended"],
    ],
  },
  {
    name: "coatcheck_client_touches_total",
    kind: "counter",
    unit: "{use}",
    label: "result",
    meaning:
      "Activity on cached sessions that was `reported` to the authority, `skipped` because no touch was due, or `dropped` because the queue was full or the client closed. The hits of one report count once",
    read: ({ counters }) => [
      [counters.touchesReported, "reported"],
      [counters.touchesSkipped, "skipped"],
      [counters.touchesDropped, "dropped"],
    ],
  },
  {
    name: "coatcheck_client_refusals_total",
    kind: "counter",
    unit: "{refusal}",
    label: "result",
    meaning:
      "Validations that the SDK rejected without calling the authority, by whether they were `reported` to the authority or `dropped` because the report failed",
    read: ({ counters }) => [
      [counters.refusalsReported, "reported"],
      [counters.refusalsDropped, "dropped"],
    ],
  },
  {
    name: "coatcheck_client_withheld_cookies_total",
    kind: "counter",
    unit: "{request}",
    meaning:
      "Requests that had only an old store's cookie and got no session, because they used plain HTTP, came from another site or went to a second host",
    read: ({ counters }) => [[counters.withheldCookies]],
  },
  {
    name: "coatcheck_client_unsaved_sessions_total",
    kind: "counter",
    unit: "{session}",
    meaning:
      "New sessions without data that the express-session replacement could not save. The response was sent without a session cookie",
    read: ({ counters }) => [[counters.unsavedSessions]],
  },
  {
    name: "coatcheck_client_late_accepts_total",
    kind: "counter",
    unit: "{session}",
    meaning:
      "Sessions that the cache accepted after their revocation, before the revocation event arrived",
    read: ({ counters }) => [[counters.lateAccepts]],
  },
  {
    name: "coatcheck_client_late_accept_age_seconds",
    kind: "gauge",
    unit: "s",
    meaning:
      "The longest observed time from a revocation to a cache hit for the revoked session, measured with the wall clocks of Redis and the client",
    combine: "max",
    read: ({ counters }) => [[counters.lateAcceptAgeMaxMs / 1000]],
  },
];

function each(counts: Readonly<Record<string, number | undefined>>): Sample[] {
  return Object.entries(counts).map(([name, count = 0]): Sample => [count, name]);
}
