import { formatDuration } from "../base/duration.ts";

/*
 * The limits that an operator can set in the `limits` section of the configuration file. The file's
 * schema, the defaults and the table in docs/reference/limits.md are all generated from the table
 * below. Its names are in camelCase, while the file's keys are in snake_case.
 *
 * Per-caller limits protect callers from each other. Without configured callers, all local programs
 * count as one caller with full access, so these limits are off by default. A value that is set in
 * the file always applies.
 */

interface LimitDefinition {
  readonly default: number;
  readonly min: number;
  readonly max: number;
  /** A description of the quantity that is limited. */
  readonly unit: string;
  /** A description of what happens when the limit is exceeded. */
  readonly meaning: string;
  /** Set if the value 0 disables the limit. */
  readonly zeroIsOff?: true;
  /** Set if the default applies only when callers are configured. */
  readonly perCaller?: true;
}

const DAY_MS = 86_400_000;
const MIB = 1024 * 1024;
const canBeDisabled = { min: 0, zeroIsOff: true } as const;
const perCaller = { ...canBeDisabled, perCaller: true } as const;

// The name of a duration must end with Ms, because `isDuration` and `fileKeyOf` rely on that.
const definitions = {
  connectionsMax: {
    default: 10_000,
    min: 1,
    max: 1_000_000,
    unit: "Open connections to the instance. An SDK client opens up to three connections",
    meaning:
      "The instance closes a connection that has not made an authenticated call. It picks the IP address with the most such connections, and closes the oldest of them",
  },
  connectionsPerCallerMax: {
    ...perCaller,
    default: 2500,
    max: 1_000_000,
    unit: "Open connections on which one caller has made calls",
    meaning:
      "The call fails with `RATE_LIMITED` and its connection is closed, so that one caller cannot use up `connections_max`",
  },
  streamsPerConnectionMax: {
    default: 256,
    min: 1,
    max: 4096,
    unit: "Concurrent calls on one connection (HTTP/2 streams)",
    meaning:
      "Further calls wait in the client. [Backpressure](#backpressure) lowers the limit under load. A connection always has one free slot beside its streaming calls",
  },
  queueDelayTargetMs: {
    ...canBeDisabled,
    default: 50,
    max: 10_000,
    unit: "The time that calls wait inside the instance before they are processed",
    meaning:
      "[Backpressure](#backpressure) lowers the number of calls and stream items that clients may send at once, so that the rest wait in the clients. Unary calls on hundreds of connections wait longer",
  },
  metadataBytesMax: {
    default: 8192,
    min: 1024,
    max: 8192,
    unit: "Bytes of a call's metadata, including the HTTP/2 headers",
    meaning: "The call fails with `OVERLOADED` before any other check",
  },
  transferWaitMaxMs: {
    default: 5000,
    min: 1000,
    max: 60_000,
    unit: "The time that a client may take to send a whole request, or to read the next 64 kB of a response",
    meaning:
      "The HTTP/2 stream is reset, which gRPC reports as `RESOURCE_EXHAUSTED`. A watch stream is not subject to this limit, and is closed if its client reads nothing within the staleness bound",
  },
  heldBytesPerConnectionMax: {
    default: 16 * MIB,
    min: 10 * MIB,
    max: 1024 * MIB,
    unit: "Bytes buffered for one connection: requests that are arriving or being processed, and responses that the client has not read",
    meaning:
      "The instance aborts the call that has waited longest for the client to finish sending the request or to read the response. The limit must be larger than the largest possible response (8 MiB)",
  },
  heldBytesPerCallerMax: {
    default: 64 * MIB,
    min: 10 * MIB,
    max: 16_384 * MIB,
    unit: "Bytes of requests and responses buffered for one caller, or for one IP address before it has authenticated",
    meaning:
      "The instance aborts that caller's calls, starting with the one whose request or response has been stalled longest. Clients that read their responses promptly are affected last",
  },
  heldBytesMax: {
    default: 256 * MIB,
    min: 10 * MIB,
    max: 65_536 * MIB,
    unit: "Bytes of requests and responses buffered by the instance. Each incomplete request counts an extra 16 KiB",
    meaning:
      "The instance aborts calls, starting with the one whose request or response has been stalled longest. Beyond its normal use, give the process this much memory, and 300 MiB for aborted responses that await garbage collection",
  },
  receiveBytesMax: {
    default: 262_144,
    min: 131_072,
    max: 4_194_304,
    unit: "Bytes of one request, after decompression",
    meaning:
      "The call fails with `RESOURCE_EXHAUSTED`. For comparison, a full `TouchSessions` request has 71 kB",
  },
  callsInFlightMax: {
    default: 4096,
    min: 16,
    max: 65_536,
    unit: "Unary calls in flight. The same limit also applies to their total [weight](#call-weights), an estimate of their cost",
    meaning:
      "[Load shedding](#load-shedding) refuses calls with `OVERLOADED`, starting at half the limit. The limit keeps the queue of Redis commands short: Redis needs about 100 ms to process 4096 validations",
  },
  eventLoopDelayMaxMs: {
    ...canBeDisabled,
    default: 1000,
    max: 60_000,
    unit: "Event-loop lag that is sustained for at least half a second",
    meaning:
      "[Load shedding](#load-shedding) refuses calls with `OVERLOADED`, starting at half the limit. `SyncRevocations` calls and revocations are exempt",
  },
  storeWaitMaxMs: {
    default: 300,
    min: 50,
    max: 10_000,
    unit: "The time that Redis may take to reply",
    meaning:
      "The call fails with `STORE_OUTCOME_UNKNOWN`, and new calls fail immediately until Redis replies. [Load shedding](#load-shedding) starts when even the fastest replies take half of this time",
  },
  callsPerCallerMax: {
    ...perCaller,
    default: 1024,
    max: 65_536,
    unit: "The total [weight](#call-weights) (estimated cost) of one caller's unary calls in flight",
    meaning:
      "The call fails with `RATE_LIMITED`, so that one caller cannot use up `calls_in_flight_max`. The limit is doubled for `SyncRevocations` calls and tripled for revocations",
  },
  rateWindowMs: {
    default: 10_000,
    min: 1000,
    max: 3_600_000,
    unit: "The length of the window over which the rate limits below are counted",
    meaning: "A longer window allows longer bursts, but a rate-limited caller also waits longer",
  },
  createsPerCallerMax: {
    ...perCaller,
    default: 10_000,
    max: 100_000_000,
    unit: "Logins by one caller, per window. Anonymous sessions are counted separately",
    meaning: "The call fails with `RATE_LIMITED`",
  },
  createsPerTenantMax: {
    ...perCaller,
    default: 5000,
    max: 100_000_000,
    unit: "Logins by one caller for one tenant, per window. Anonymous sessions are counted separately",
    meaning:
      "The call fails with `RATE_LIMITED`, so that one tenant cannot use up `creates_per_caller_max`",
  },
  createsPerSubjectMax: {
    ...perCaller,
    default: 30,
    max: 1_000_000,
    unit: "Session creations and logins for one subject, per window",
    meaning: "The call fails with `RATE_LIMITED`",
  },
  changesPerCallerMax: {
    ...perCaller,
    default: 5000,
    max: 100_000_000,
    unit: "Rotations, recoveries and `updateSubject` calls by one caller, per window. Updates and anonymous sessions are counted separately",
    meaning:
      "The call fails with `RATE_LIMITED`. This protects the audit trail, which gets an entry for each change. Revocations do not count",
  },
  changesPerTenantMax: {
    ...perCaller,
    default: 2500,
    max: 100_000_000,
    unit: "Rotations, recoveries and `updateSubject` calls by one caller for one tenant, per window. Updates and anonymous sessions are counted separately",
    meaning:
      "The call fails with `RATE_LIMITED`, so that one tenant cannot use up `changes_per_caller_max`",
  },
  missesPerCallerMax: {
    ...perCaller,
    default: 10_000,
    max: 100_000_000,
    unit: "Validations by one caller that result in `NOT_FOUND`, per window",
    meaning:
      "Further validations of unknown tokens fail with `RATE_LIMITED`. Valid tokens are still accepted",
  },
  missesPerSessionMax: {
    ...perCaller,
    default: 100,
    max: 1_000_000,
    unit: "Validations for one session id that result in `NOT_FOUND`, per window",
    meaning:
      "Further wrong tokens for that id fail with `RATE_LIMITED`. The right token is still accepted, so an attacker who knows the id cannot lock the user out",
  },
  emptyRevocationsPerCallerMax: {
    ...perCaller,
    default: 1000,
    max: 100_000_000,
    unit: "One caller's revocation requests that match no session, per window. Requests by subject and requests by session are counted separately",
    meaning:
      "Further revocations that find nothing fail with `RATE_LIMITED`. They are limited because each one still adds an event to the revocation log and so displaces an older event. Existing sessions can still be revoked",
  },
  streamsPerPeerMax: {
    ...perCaller,
    default: 1024,
    max: 10_000,
    unit: "Watch streams of one caller from one IP address",
    meaning:
      "The stream fails with `TOO_MANY_WATCHERS`. At the default, a caller that holds half of `watchers_max` gets only 4 streams per address",
  },
  watchersMax: {
    default: 10_000,
    min: 1,
    max: 100_000,
    unit: "Watch streams of the instance. Each stream uses memory and CPU time",
    meaning: "The stream fails with `TOO_MANY_WATCHERS`",
  },
  watchRingEvents: {
    default: 4096,
    min: 256,
    max: 65_536,
    unit: "Recent revocation events that the instance buffers in memory, per partition",
    meaning: "If a watch stream needs older events, the instance reads them from Redis",
  },
  logEvents: {
    default: 10_000,
    min: 1000,
    max: 1_000_000,
    unit: "Events retained in the revocation log, per partition",
    meaning:
      "The oldest events are deleted. A client that had not yet received a deleted event must validate its cached sessions of that partition again",
  },
  auditEvents: {
    default: 20_000,
    min: 1000,
    max: 10_000_000,
    unit: "Audit entries retained per partition, counted separately for each [stream](../operations/audit.md#the-audit-trail)",
    meaning:
      "The authority selects the caller with the most entries, then that caller's tenant with the most, and evicts its oldest entry; see [audit retention](../operations/audit.md#retention)",
  },
  auditRetentionMs: {
    default: 30 * DAY_MS,
    min: 1000,
    max: 400 * DAY_MS,
    unit: "The age of an audit entry",
    meaning: "The entry is deleted, even if it has not been exported",
  },
  logRetentionMs: {
    default: 30 * DAY_MS,
    min: 1000,
    max: 400 * DAY_MS,
    unit: "The age of an event in the revocation log",
    meaning:
      "The event is deleted, as for `log_events`. Its sessions stay revoked. Use at least five minutes in production; see [log retention](../operations/capacity.md#revocation-log-retention)",
  },
  archiveWaitingMax: {
    default: 20_000,
    min: 100,
    max: 10_000_000,
    unit: "Ended sessions that are queued for the archive file, per partition",
    meaning:
      "Further sessions are not archived, so that the queue cannot fill Redis while the archive file is unwritable. Anonymous sessions may fill 90 % of it. The archive file records how many sessions were skipped",
  },
  journalBytesMax: {
    default: 1024 * MIB,
    min: 4 * MIB,
    max: 16_384 * MIB,
    unit: "Bytes in the directory of the [revocation journal](../operations/backup.md#keep-a-revocation-journal)",
    meaning: "The oldest events are deleted, and the journal is marked as incomplete",
  },
  tracedCallsMax: {
    default: 200,
    min: 1,
    max: 100_000,
    unit: "Calls traced per second, if traces are exported",
    meaning:
      "Further calls are served without spans, even if the caller's trace context or the sampler selected them for tracing",
  },
  memorySessionsMax: {
    default: 1_000_000,
    min: 1,
    max: 10_000_000,
    unit: "Sessions in the memory store",
    meaning: "Creating a session fails with `STORE_FULL`, for an anonymous session from 90 %",
  },
  memoryRequestsMax: {
    default: 100_000,
    min: 1000,
    max: 10_000_000,
    unit: "Request ids that the memory store remembers for idempotent retries, per partition",
    meaning: "The oldest request ids are forgotten before the usual ten minutes have passed",
  },
} as const satisfies Readonly<Record<string, LimitDefinition>>;

/** The name of a limit. The configuration file uses its snake_case form. */
export type LimitName = keyof typeof definitions;

export type Limits = Readonly<Record<LimitName, number>>;

export const LIMITS: Readonly<Record<LimitName, LimitDefinition>> = definitions;

/** The names, in the order of the table. */
export const LIMIT_NAMES: readonly LimitName[] = Object.keys(definitions).filter(isLimitName);

/** Values that override the default limits. Durations are in ms. */
export type LimitOverrides = Partial<Limits>;

/**
 * Returns all limits, with defaults for those that are not given. Throws a `RangeError` that names
 * the limit and its range if a value is invalid.
 */
export function resolveLimits(
  overrides: LimitOverrides,
  { hasCallers }: { readonly hasCallers: boolean },
): Limits {
  for (const name of LIMIT_NAMES) {
    const { min, max } = LIMITS[name];
    const value = overrides[name] ?? min;
    if (!Number.isInteger(value) || value < min || value > max) {
      throw new RangeError(
        `Cannot set limits.${name} to ${value}: it must be a whole number from ${min} to ${max}`,
      );
    }
  }
  const entries = LIMIT_NAMES.map((name) => [name, overrides[name] ?? defaultOf(name, hasCallers)]);
  return Object.freeze(Object.fromEntries(entries) as Limits);
}

/** Converts a setting's name to its key in the file: snake_case, without an `Ms` suffix. */
export function fileKeyOf(name: string): string {
  return name.replace(/Ms$/, "").replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/** True for a duration, which the file writes with its unit. */
export function isDuration(name: LimitName): boolean {
  return name.endsWith("Ms");
}

/** Formats a limit's value as it is written in the configuration file. */
export function formatLimit(name: LimitName, value: number): string {
  return isDuration(name) ? formatDuration(value) : String(value);
}

function defaultOf(name: LimitName, hasCallers: boolean): number {
  return LIMITS[name].perCaller === true && !hasCallers ? 0 : LIMITS[name].default;
}

function isLimitName(name: string): name is LimitName {
  return name in definitions;
}
