import { ROOM_FOR_ANONYMOUS } from "../../memory-order.ts";
import { isForbidden, USE_ENTERPRISE } from "../connection/redis-error.ts";
import { primariesOf, type ScriptClient } from "../scripts/script-loader.ts";
import {
  configSet,
  type Finding,
  ok,
  refuse,
  unknown,
  unreadable,
  unreported,
  warn,
} from "./finding.ts";
import type { NodeState } from "./node-state.ts";

/**
 * The smallest `hash-max-listpack-value` at which a typical session keeps Redis's compact encoding.
 */
const LISTPACK_VALUE_MIN = 1024;

/** The value that the manual recommends. It also fits sessions with 1 KB of attributes. */
const LISTPACK_VALUE_ADVISED = 2048;

/**
 * The maximum number of SCAN pages per node (1,000 keys each) in the search for keys without a TTL.
 */
const TTL_PAGES_MAX = 100;

/**
 * Matches the keys that must have a TTL: sessions, idempotency records, import mappings, statistics,
 * the archive and routine history.
 */
const EXPIRING = /^\{\w+\}:(?:[srpt]:|e\b|a:routine)/;

/** Requires `maxmemory-policy noeviction`, because an evicted revocation would be lost. */
export function checkEviction({ info, isEnterprise = false }: NodeState): Finding {
  const policy = info.get("maxmemory_policy");
  // Redis Enterprise reports no limit. It evicts by default, so this is its first start-up error.
  const hint = info.has("maxmemory") ? "" : `. ${USE_ENTERPRISE}`;
  if (policy === undefined) {
    const next = isEnterprise ? ', and then add ",noeviction" to COATCHECK_REDIS_ENTERPRISE' : hint;
    return refuse(
      "eviction-policy",
      `${unreported("maxmemory-policy")}. Check with your provider that it is noeviction${next}`,
    );
  }
  return policy === "noeviction"
    ? ok("eviction-policy", "maxmemory-policy is noeviction")
    : refuse(
        "eviction-policy",
        `maxmemory-policy is ${policy}, so Redis may evict a revocation and make a revoked ` +
          `session valid again. ${configSet("maxmemory-policy", "noeviction", isEnterprise)}${hint}`,
      );
}

/** Warns if `maxmemory` is not set or is nearly used up. */
export function checkMemory({ info, isEnterprise = false }: NodeState): Finding {
  if (!info.has("maxmemory")) return warn("maxmemory", unreported("maxmemory"));
  if (!info.has("used_memory"))
    return refuse("maxmemory", `${unreported("used_memory")}, so logins fail`);
  const bytes = Number(info.get("maxmemory"));
  if (bytes === 0) {
    return warn(
      "maxmemory",
      "maxmemory is 0 (no limit), so the operating system may kill Redis when memory runs " +
        `out. ${configSet("maxmemory", "<bytes>")}`,
    );
  }
  const used = Number(info.get("used_memory")) / bytes;
  const limit = isEnterprise ? "the unverified limit in COATCHECK_REDIS_ENTERPRISE" : "maxmemory";
  const fix = isEnterprise
    ? "Enlarge the database, then raise COATCHECK_REDIS_ENTERPRISE"
    : configSet("maxmemory", "<more bytes>");
  const detail = `Redis uses ${Math.round(used * 100)} % of ${limit} (${Math.round(bytes / 1_048_576)} MiB)`;
  return used > ROOM_FOR_ANONYMOUS
    ? warn(
        "maxmemory",
        `${detail}, and the authority refuses anonymous sessions from 80 % and logins from 85 %. ${fix}`,
      )
    : ok("maxmemory", detail);
}

/** Warns if session records may be too large for Redis's compact listpack encoding. */
export function checkListpack({ config, isConfigDenied, isEnterprise }: NodeState): Finding {
  const text = config.get("hash-max-listpack-value");
  if (text === undefined) {
    const detail = unknown("hash-max-listpack-value", isConfigDenied);
    return unreadable("listpack", detail, isConfigDenied);
  }
  return Number(text) >= LISTPACK_VALUE_MIN
    ? ok("listpack", `hash-max-listpack-value is ${text}`)
    : warn(
        "listpack",
        `hash-max-listpack-value is ${text}, below ${LISTPACK_VALUE_MIN}, so sessions may ` +
          "not fit Redis's compact encoding and then use more memory. " +
          configSet("hash-max-listpack-value", LISTPACK_VALUE_ADVISED, isEnterprise),
      );
}

/** Searches for keys that have lost their TTL, which can happen when data is copied manually. */
export async function inspectTimesToLive(
  client: ScriptClient,
  namespace: string,
): Promise<Finding> {
  const persistent: string[] = [];
  let scanned = 0;
  let isComplete = true;
  try {
    for (const node of primariesOf(client)) {
      let cursor = "0";
      let pages = 0;
      do {
        const [next, found] = await node.scan(cursor, "COUNT", 1_000);
        const keys = found.filter(
          (key) => key.startsWith(namespace) && EXPIRING.test(key.slice(namespace.length)),
        );
        const ttls = await Promise.all(keys.map(async (key) => await client.pttl(key)));
        persistent.push(...keys.filter((_, index) => ttls[index] === -1));
        scanned += keys.length;
        cursor = next;
        pages += 1;
      } while (cursor !== "0" && pages < TTL_PAGES_MAX);
      isComplete &&= cursor === "0";
    }
  } catch (error) {
    if (!isForbidden(error)) throw error;
    return warn(
      "ttl",
      "whether keys have a TTL is unknown (SCAN or PTTL is denied). " +
        "Grant the Redis user +scan +pttl in its ACL",
    );
  }
  const keys = `${isComplete ? "" : "the first "}${scanned} keys that should expire`;
  const [first] = persistent;
  return first === undefined
    ? ok("ttl", `checked ${keys}, and each has a TTL`)
    : warn(
        "ttl",
        `the TTL is missing on ${persistent.length} of ${keys}, such as ${first}, so they may ` +
          "use memory forever. If you copied the data, copy it again with its TTLs",
      );
}
