import { parseDuration } from "../../base/duration.ts";
import { VOTER_COUNT } from "../../base/voters.ts";

const REPLICAS_MAX = 100;
const MAX_LAG_MS = { min: 1_000, max: 60_000 };
const NEED_REPLICAS = [
  "COATCHECK_REDIS_MIN_REPLICAS",
  "COATCHECK_REDIS_MAX_LAG",
  "COATCHECK_REDIS_TEMPORARY_REPLICAS",
] as const;
const NOT_ON_ENTERPRISE = [
  "COATCHECK_VOTER",
  "COATCHECK_REQUIRE_VOTES",
  "COATCHECK_REDIS_REPLICAS",
  "COATCHECK_REDIS_DURABILITY",
] as const;
const SKIPPABLE_CHECKS = ["version", "eviction-policy", "clock", "persistence", "failover"];

/** The variables that declare properties of Redis that the preflight checks cannot detect. */
export const REDIS_SAFETY_VARIABLES = {
  COATCHECK_REDIS_REPLICAS: {
    bound: `a whole number from 0 to ${REPLICAS_MAX}`,
    meaning:
      "The number of Redis replicas of each primary; 0 declares a single node. With it, the staleness bound does not depend on Redis's CONFIG command. If unset, the authority reads the replication settings from Redis",
  },
  COATCHECK_REDIS_MIN_REPLICAS: {
    bound: "a whole number from 1 to the value of COATCHECK_REDIS_REPLICAS",
    meaning:
      "The number of Redis replicas that must follow a primary for the authority to use it. If unset, all declared replicas must. A lower number gives a bound only with a Sentinel on each Redis host",
  },
  COATCHECK_REDIS_MAX_LAG: {
    default: "3s",
    bound: "a duration from 1s to 1m; a number without a unit is seconds",
    meaning:
      "How long a required Redis replica may stay silent. The staleness bound grows by this time plus 2 s. It needs `COATCHECK_REDIS_REPLICAS`",
  },
  COATCHECK_REDIS_TEMPORARY_REPLICAS: {
    bound: "0 or 1, or off",
    meaning:
      "1 permits one Redis replica more than `COATCHECK_REDIS_REPLICAS`, for a service that adds a replica during maintenance. If unset, any extra replica withdraws the staleness bound",
  },
  COATCHECK_REDIS_DURABILITY: {
    bound: "synchronous, or off",
    meaning:
      "Declares that the service keeps every acknowledged write through a failover and never serves outdated reads from a primary, as MemoryDB does. The authority then does not check the replicas. Never set it for an ordinary Redis",
  },
  COATCHECK_REDIS_ENTERPRISE: {
    bound:
      'a size of at least 10mb, such as 800mb or 9.6gb, with an optional ",noeviction", or off',
    meaning:
      "Turns on the mode for [Azure Managed Redis and Redis Cloud](../operations/redis-enterprise.md), and gives the database's memory limit. The suffix declares the eviction policy if the service does not report it",
  },
  COATCHECK_VOTER: {
    bound: "a whole number, or a name that ends in a hyphen and a whole number, or off",
    meaning:
      "0, 1 or 2 makes this instance one of the three [voters](../operations/voters.md). A higher number makes no voter, so that every pod of a StatefulSet can pass its name. It needs `COATCHECK_JOURNAL_DIR`. If unset, the instance does not vote",
  },
  COATCHECK_REQUIRE_VOTES: {
    default: "0",
    bound: "0 or 1, false or true, no or yes, off or on",
    meaning:
      "Uses a Redis primary only while two voters vote for it, whether or not it has a Redis replica. The staleness bound grows by 5 s",
  },
  COATCHECK_ALLOW_FAILBACK: {
    default: "0",
    bound: "0 or 1, false or true, no or yes, off or on",
    meaning:
      "Lets the voters [elect a superseded primary](../operations/voters.md#after-a-failback) after a minute, even if no Sentinel or cluster confirms its promotion. Later logins are then lost. Set it on all three voters",
  },
  COATCHECK_REDIS_SKIP_CHECKS: {
    bound: `a comma-separated list of ${SKIPPABLE_CHECKS.join(", ")}, or off`,
    meaning:
      "The checks of Redis whose failure is only a warning, at startup and in `coatcheck doctor`. `failover` accepts a failover without a staleness bound. If unset, each of them [can prevent a start](redis.md#the-authoritys-own-checks)",
  },
} as const;

type RedisSafetyVariable = keyof typeof REDIS_SAFETY_VARIABLES;

export interface RedisSafety {
  /** Undefined if the replication is not declared. */
  readonly replicas:
    | {
        readonly total: number;
        readonly required: number;
        readonly maxLagMs: number;
        readonly temporary?: number;
        readonly isDurable?: boolean;
      }
    | undefined;
  readonly skippedChecks: readonly string[];
  /** The instance's name as a voter, from 0 to 2, if it is one. */
  readonly voter?: number;
  readonly needsVotes?: boolean;
  readonly allowsFailback?: boolean;
  readonly enterprise?: { readonly limitBytes: number; readonly policy?: string };
}

type Flag = "COATCHECK_REQUIRE_VOTES" | "COATCHECK_ALLOW_FAILBACK";
type TextVariable = Exclude<RedisSafetyVariable, Flag> | "COATCHECK_REDIS_URL";

type Variables = Readonly<
  Partial<Record<TextVariable, string | undefined> & Record<Flag, boolean>>
>;

/** Rejects a variable's value. `bound` replaces the variable's own list of allowed values. */
type Refuse = (name: RedisSafetyVariable, bound?: string) => never;

/** Reads the variables. Calls `refuse` for the first invalid one. */
export function readRedisSafety(variables: Variables, refuse: Refuse): RedisSafety {
  const skippedChecks = (variables.COATCHECK_REDIS_SKIP_CHECKS ?? "")
    .split(",")
    .map((check) => check.trim())
    .filter((check) => check !== "");
  if (skippedChecks.some((check) => !SKIPPABLE_CHECKS.includes(check))) {
    refuse("COATCHECK_REDIS_SKIP_CHECKS");
  }
  const replicas = readReplicas(variables, refuse);
  return {
    replicas,
    skippedChecks,
    ...readVotes(variables, refuse),
    ...readEnterprise(variables, refuse),
  };
}

function readEnterprise(variables: Variables, refuse: Refuse): Pick<RedisSafety, "enterprise"> {
  const { COATCHECK_REDIS_ENTERPRISE: text, COATCHECK_REDIS_URL: url = "" } = variables;
  if (text === undefined) return {};
  const [, size, unit, policy] =
    /^([\d.]{1,7}) ?([mg])i?b?(?: ?, ?(no.?eviction))?$/.exec(text.toLowerCase()) ?? [];
  const limitBytes = Math.floor(Number(size) * 2 ** (unit === "g" ? 30 : 20));
  if (!(limitBytes >= 10 * 2 ** 20)) refuse("COATCHECK_REDIS_ENTERPRISE");
  if (!/^rediss?(\+cluster)?:/.test(url)) {
    refuse(
      "COATCHECK_REDIS_ENTERPRISE",
      "set together with a COATCHECK_REDIS_URL without Sentinel",
    );
  }
  const conflict = NOT_ON_ENTERPRISE.find((name) => (variables[name] ?? false) !== false);
  if (conflict !== undefined) refuse(conflict, "unset if COATCHECK_REDIS_ENTERPRISE is set");
  return { enterprise: { limitBytes, ...(policy !== undefined && { policy: "noeviction" }) } };
}

function readVotes(
  variables: Variables,
  refuse: Refuse,
): Pick<RedisSafety, "voter" | "needsVotes" | "allowsFailback"> {
  const { COATCHECK_VOTER: name, COATCHECK_REQUIRE_VOTES: needsVotes = false } = variables;
  const voter = name === undefined ? Infinity : Number(/^(?:.+-)?(\d+)$/.exec(name)?.[1]);
  if (Number.isNaN(voter)) refuse("COATCHECK_VOTER");
  if (variables.COATCHECK_REDIS_URL === undefined) {
    if (name !== undefined) refuse("COATCHECK_VOTER", "set together with COATCHECK_REDIS_URL");
    if (needsVotes) refuse("COATCHECK_REQUIRE_VOTES", "set together with COATCHECK_REDIS_URL");
  }
  return {
    ...(voter < VOTER_COUNT && { voter }),
    ...(needsVotes && { needsVotes }),
    ...(variables.COATCHECK_ALLOW_FAILBACK === true && { allowsFailback: true }),
  };
}

function readReplicas(variables: Variables, refuse: Refuse): RedisSafety["replicas"] {
  const {
    COATCHECK_REDIS_REPLICAS: totalText,
    COATCHECK_REDIS_MIN_REPLICAS: requiredText,
    COATCHECK_REDIS_MAX_LAG: lagText = REDIS_SAFETY_VARIABLES.COATCHECK_REDIS_MAX_LAG.default,
    COATCHECK_REDIS_TEMPORARY_REPLICAS: temporaryText = "0",
    COATCHECK_REDIS_DURABILITY: durability,
  } = variables;
  if (durability !== undefined && durability !== "synchronous")
    refuse("COATCHECK_REDIS_DURABILITY");
  if (totalText === undefined) {
    for (const name of NEED_REPLICAS) {
      if (variables[name] !== undefined) refuse(name, "set together with COATCHECK_REDIS_REPLICAS");
    }
    if (durability === undefined) return undefined;
    if (/^rediss?\+sentinel:/.test(variables.COATCHECK_REDIS_URL ?? "")) {
      refuse("COATCHECK_REDIS_DURABILITY", "unset with Sentinel, whose failovers can lose writes");
    }
    return { total: Infinity, required: 0, maxLagMs: 0, isDurable: true };
  }
  if (durability !== undefined) {
    refuse("COATCHECK_REDIS_REPLICAS", "unset if COATCHECK_REDIS_DURABILITY is set");
  }
  const total = wholeNumber(totalText);
  if (!(total <= REPLICAS_MAX)) refuse("COATCHECK_REDIS_REPLICAS");
  const required = wholeNumber(requiredText ?? totalText);
  if (!(required >= Math.min(1, total) && required <= total)) {
    refuse("COATCHECK_REDIS_MIN_REPLICAS");
  }
  const maxLagMs = /^\d+$/.test(lagText) ? 1_000 * Number(lagText) : parseDuration(lagText);
  if (!(maxLagMs >= MAX_LAG_MS.min && maxLagMs <= MAX_LAG_MS.max)) {
    refuse("COATCHECK_REDIS_MAX_LAG");
  }
  if (temporaryText === "0") return { total, required, maxLagMs };
  if (temporaryText !== "1") refuse("COATCHECK_REDIS_TEMPORARY_REPLICAS");
  // Otherwise the temporary replica could stand in for a required one that has been promoted.
  if (required < total) {
    refuse("COATCHECK_REDIS_MIN_REPLICAS", "unset if COATCHECK_REDIS_TEMPORARY_REPLICAS is 1");
  }
  return { total, required, maxLagMs, temporary: 1 };
}

function wholeNumber(text: string): number {
  return /^\d+$/.test(text) ? Number(text) : NaN;
}
