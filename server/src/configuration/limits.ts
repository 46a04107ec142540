import { formatDuration } from "../base/duration.js";

/*
 * Every bound of the process that an operator may move: the `limits` section of
 * the configuration file. The schema of the file, the defaults and the table in
 * docs/reference/limits.md are made from the one table here. A key of the file is the name in
 * this table in snake_case: search for the name in camelCase.
 *
 * The limits of a caller protect callers from each other. Without a callers
 * configuration nobody is told apart: everything on this machine is one address,
 * and it may do everything. So the defaults of those limits hold only where
 * callers are configured; a value in the file always holds.
 */

/** One limit. */
interface LimitDefinition {
  readonly default: number;
  readonly min: number;
  readonly max: number;
  /** The things that are counted. */
  readonly unit: string;
  /** The answer above it, and the cost of moving it. */
  readonly meaning: string;
  /** True: 0 switches it off. */
  readonly zeroIsOff?: true;
  /** True: the default holds only where callers are configured. */
  readonly perCaller?: true;
}

const DAY_MS = 86_400_000;
const MIB = 1024 * 1024;
const off = { min: 0, zeroIsOff: true } as const;
const perCaller = { ...off, perCaller: true } as const;

// Every name ends with what it bounds; a time in ms ends with Ms.
const definitions = {
  connectionsMax: {
    default: 10_000,
    min: 1,
    max: 1_000_000,
    unit: "connections of the replica",
    meaning:
      "One without a call of a known caller is closed, the oldest of the address that has the most of them. An SDK has up to three",
  },
  connectionsPerCallerMax: {
    ...perCaller,
    default: 2500,
    max: 1_000_000,
    unit: "connections that one caller has called on",
    meaning: "`RATE_LIMITED`, and the connection ends. No caller can take all of them",
  },
  streamsPerConnectionMax: {
    default: 256,
    min: 1,
    max: 4096,
    unit: "calls at once on one connection",
    meaning: "More wait in the client, as HTTP/2 says",
  },
  metadataBytesMax: {
    default: 8192,
    min: 1024,
    max: 8192,
    unit: "bytes of a call's metadata",
    meaning: "`OVERLOADED`, before anything else is looked at. HTTP/2's own headers count",
  },
  transferWaitMaxMs: {
    default: 5000,
    min: 1000,
    max: 60_000,
    unit: "how long a request may take to be whole, and a reply may wait for its reader to take 64 kB of it",
    meaning:
      "The call is reset, which gRPC calls RESOURCE_EXHAUSTED. Watches are cut after `max_staleness` instead",
  },
  heldBytesPerConnectionMax: {
    default: 16 * MIB,
    min: 10 * MIB,
    max: 1024 * MIB,
    unit: "bytes of requests not whole or worked on and of replies not taken, on one connection",
    meaning:
      "The call that has waited longest for its peer is reset. The largest reply, 8 MiB, has to fit",
  },
  heldBytesPerCallerMax: {
    default: 64 * MIB,
    min: 10 * MIB,
    max: 16_384 * MIB,
    unit: "the same, of one caller, and of an address that is none yet",
    meaning: "The same. Whoever reads its replies has none for longer than they take to send",
  },
  heldBytesMax: {
    default: 256 * MIB,
    min: 10 * MIB,
    max: 65_536 * MIB,
    unit: "the same, of the replica. Each call that is not whole counts 16 KiB beside its bytes",
    meaning: "The same. This much memory must be there beside what the replica works with",
  },
  receiveBytesMax: {
    default: 262_144,
    min: 131_072,
    max: 4_194_304,
    unit: "bytes of a request, unpacked",
    meaning: "RESOURCE_EXHAUSTED. A full TouchSessions takes 71 kB",
  },
  callsInFlightMax: {
    default: 4096,
    min: 16,
    max: 65_536,
    unit: "unary calls being worked on, and their weight",
    meaning:
      "`OVERLOADED`, in order from half of it. It bounds what waits for the store: 4096 validations take it about 100 ms",
  },
  eventLoopDelayMaxMs: {
    ...off,
    default: 1000,
    max: 60_000,
    unit: "how late timers run, at least half a second long",
    meaning: "`OVERLOADED` for all but Syncs and revoking, in order from half of it",
  },
  storeWaitMaxMs: {
    default: 300,
    min: 50,
    max: 10_000,
    unit: "how long the store may take to answer",
    meaning:
      "The outcome is unknown, and new calls fail at once until it answers. Where every answer takes half of it, `OVERLOADED` in order",
  },
  callsPerCallerMax: {
    ...perCaller,
    default: 1024,
    max: 65_536,
    unit: "weight of the unary calls of one caller being worked on",
    meaning:
      "`RATE_LIMITED`; Syncs only at twice, revoking only at three times as much. One caller cannot fill `calls_in_flight_max`",
  },
  rateWindowMs: {
    default: 10_000,
    min: 1000,
    max: 3_600_000,
    unit: "the time over which rates are counted",
    meaning: "Longer allows longer bursts, and a longer wait after them",
  },
  createsPerCallerMax: {
    ...perCaller,
    default: 10_000,
    max: 100_000_000,
    unit: "creations and logins of one caller in a window",
    meaning: "`RATE_LIMITED`",
  },
  createsPerTenantMax: {
    ...perCaller,
    default: 5000,
    max: 100_000_000,
    unit: "creations and logins of one tenant by one caller in a window",
    meaning: "`RATE_LIMITED`. One tenant cannot use up what a caller may that serves many",
  },
  createsPerSubjectMax: {
    ...perCaller,
    default: 30,
    max: 1_000_000,
    unit: "creations and logins of one subject in a window",
    meaning: "`RATE_LIMITED`",
  },
  changesPerCallerMax: {
    ...perCaller,
    default: 5000,
    max: 100_000_000,
    unit: "updates, rotations and recoveries of one caller in a window",
    meaning: "`RATE_LIMITED`. Each is an entry of the audit trail. Revoking is never limited",
  },
  changesPerTenantMax: {
    ...perCaller,
    default: 2500,
    max: 100_000_000,
    unit: "updates, rotations and recoveries of one tenant by one caller in a window",
    meaning: "The same. One tenant cannot use up what a caller may that serves many",
  },
  missesPerCallerMax: {
    ...perCaller,
    default: 10_000,
    max: 100_000_000,
    unit: "NOT_FOUND answers to validations of one caller in a window",
    meaning: "`RATE_LIMITED` in place of such an answer; valid tokens go on being answered",
  },
  missesPerSessionMax: {
    ...perCaller,
    default: 100,
    max: 1_000_000,
    unit: "NOT_FOUND answers to validations of one session id in a window",
    meaning: "The same: whoever knows an id cannot lock its holder out",
  },
  emptyRevocationsPerCallerMax: {
    ...perCaller,
    default: 1000,
    max: 100_000_000,
    unit: "revocations by one caller, in a window, of subjects without sessions; and as many of sessions without a record",
    meaning:
      "`RATE_LIMITED`; sessions that are there are revoked all the same. Each is an event, and takes the place of another in the log",
  },
  streamsPerPeerMax: {
    ...perCaller,
    default: 4,
    max: 10_000,
    unit: "watches of one caller from one address",
    meaning: "`TOO_MANY_WATCHERS`. Raise it where many instances share an address",
  },
  watchersMax: {
    default: 10_000,
    min: 1,
    max: 100_000,
    unit: "watches of the replica",
    meaning: "`TOO_MANY_WATCHERS`. Each costs memory and a share of the event loop",
  },
  watchRingEvents: {
    default: 4096,
    min: 256,
    max: 65_536,
    unit: "events in memory, each partition",
    meaning: "A watcher further behind reads the store",
  },
  logEvents: {
    default: 10_000,
    min: 1000,
    max: 1_000_000,
    unit: "events kept in the store, each partition",
    meaning: "What a client can miss and still resume without a reset",
  },
  auditEvents: {
    default: 20_000,
    min: 1000,
    max: 10_000_000,
    unit: "audit entries kept, each partition and stream",
    meaning:
      "The oldest of who has most goes: see [how long that lasts](../operations/audit.md#retention)",
  },
  auditRetentionMs: {
    default: 30 * DAY_MS,
    min: DAY_MS / 24,
    max: 400 * DAY_MS,
    unit: "how long audit entries are kept",
    meaning: "The oldest go",
  },
  archiveWaitingMax: {
    default: 20_000,
    min: 100,
    max: 10_000_000,
    unit: "ended sessions that wait to be written to the archive, each partition",
    meaning: "More are missed, and the file says how many: a disk that is full must not fill Redis",
  },
  tracedCallsMax: {
    default: 200,
    min: 1,
    max: 100_000,
    unit: "calls traced in a second, where traces are exported",
    meaning: "More are served without spans, whatever their callers and the sampler ask for",
  },
  memorySessionsMax: {
    default: 1_000_000,
    min: 1,
    max: 10_000_000,
    unit: "sessions in the memory store",
    meaning: "`STORE_FULL`",
  },
  memoryRequestsMax: {
    default: 100_000,
    min: 1000,
    max: 10_000_000,
    unit: "request ids in the memory store, each partition",
    meaning: "The oldest are forgotten before their ten minutes are over",
  },
} as const satisfies Readonly<Record<string, LimitDefinition>>;

/** The name of a limit. In the file it is written in snake_case, see `fileKeyOf`. */
export type LimitName = keyof typeof definitions;

/** Every limit with its value. */
export type Limits = Readonly<Record<LimitName, number>>;

/** Every limit, by name. */
export const LIMITS: Readonly<Record<LimitName, LimitDefinition>> = definitions;

/** The names, in the order of the table. */
export const LIMIT_NAMES: readonly LimitName[] = Object.keys(definitions).filter(isLimitName);

/** The limits that a file or a program sets. */
export type LimitOverrides = Partial<Limits>;

/**
 * Fills in what is not given. Throws a RangeError that names limit and bound for a
 * value that the schema would refuse.
 */
export function resolveLimits(
  given: LimitOverrides,
  { hasCallers }: { readonly hasCallers: boolean },
): Limits {
  for (const name of LIMIT_NAMES) {
    const { min, max } = LIMITS[name];
    const value = given[name] ?? min;
    if (!Number.isInteger(value) || value < min || value > max) {
      throw new RangeError(`Cannot set limits.${name} to ${value}: it must be ${min} to ${max}`);
    }
  }
  return Object.freeze(
    mapLimits((definition, name) => given[name] ?? defaultOf(definition, hasCallers)),
  );
}

/** A setting as the file names it: in snake_case, a duration without its unit. */
export function fileKeyOf(name: string): string {
  return name.replace(/Ms$/, "").replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/** True for a duration, which the file writes with its unit. */
export function isDuration(name: LimitName): boolean {
  return name.endsWith("Ms");
}

/** A value as the file would write it. */
export function formatLimit(name: LimitName, value: number): string {
  return isDuration(name) ? formatDuration(value) : String(value);
}

function defaultOf(definition: LimitDefinition, hasCallers: boolean): number {
  return definition.perCaller === true && !hasCallers ? 0 : definition.default;
}

function isLimitName(name: string): name is LimitName {
  return name in definitions;
}

/** A value for each limit. Written out, so that the compiler knows that none is missing. */
function mapLimits<Value>(
  make: (definition: LimitDefinition, name: LimitName) => Value,
): Record<LimitName, Value> {
  function at(name: LimitName): Value {
    return make(LIMITS[name], name);
  }
  return {
    connectionsMax: at("connectionsMax"),
    connectionsPerCallerMax: at("connectionsPerCallerMax"),
    streamsPerConnectionMax: at("streamsPerConnectionMax"),
    metadataBytesMax: at("metadataBytesMax"),
    transferWaitMaxMs: at("transferWaitMaxMs"),
    heldBytesPerConnectionMax: at("heldBytesPerConnectionMax"),
    heldBytesPerCallerMax: at("heldBytesPerCallerMax"),
    heldBytesMax: at("heldBytesMax"),
    receiveBytesMax: at("receiveBytesMax"),
    callsInFlightMax: at("callsInFlightMax"),
    eventLoopDelayMaxMs: at("eventLoopDelayMaxMs"),
    storeWaitMaxMs: at("storeWaitMaxMs"),
    callsPerCallerMax: at("callsPerCallerMax"),
    rateWindowMs: at("rateWindowMs"),
    createsPerCallerMax: at("createsPerCallerMax"),
    createsPerTenantMax: at("createsPerTenantMax"),
    createsPerSubjectMax: at("createsPerSubjectMax"),
    changesPerCallerMax: at("changesPerCallerMax"),
    changesPerTenantMax: at("changesPerTenantMax"),
    missesPerCallerMax: at("missesPerCallerMax"),
    missesPerSessionMax: at("missesPerSessionMax"),
    emptyRevocationsPerCallerMax: at("emptyRevocationsPerCallerMax"),
    streamsPerPeerMax: at("streamsPerPeerMax"),
    watchersMax: at("watchersMax"),
    watchRingEvents: at("watchRingEvents"),
    logEvents: at("logEvents"),
    auditEvents: at("auditEvents"),
    auditRetentionMs: at("auditRetentionMs"),
    archiveWaitingMax: at("archiveWaitingMax"),
    tracedCallsMax: at("tracedCallsMax"),
    memorySessionsMax: at("memorySessionsMax"),
    memoryRequestsMax: at("memoryRequestsMax"),
  };
}
