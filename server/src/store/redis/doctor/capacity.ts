import { Redis } from "ioredis";

import { PARTITION_COUNT } from "../../../session/partition.ts";
import { AUDIT_STREAMS, type AuditLimits } from "../../audit-trail.ts";
import { ROOM_FOR_ANONYMOUS, ROOM_FOR_LOGINS, SECURITY_RESERVE } from "../../memory-order.ts";
import { StoreUnavailableError } from "../../store-error.ts";
import { replyCode } from "../connection/redis-error.ts";
import type { TrustMode } from "../connection/trust-mode.ts";
import { evictableBytes, SECURITY_PARTS, TIERS } from "../history/eviction-plan.ts";
import { explainShortfall, forecastShortfall } from "../history/forecast.ts";
import {
  dataBytes,
  decodeMemory,
  formatBytes,
  type NodeMemory,
  type PartitionMemory,
  sumOf,
  totalsOf,
} from "../history/memory-usage.ts";
import type { KeySpace } from "../scripts/keys.ts";
import { loadScript, primariesOf, type ScriptClient } from "../scripts/script-loader.ts";
import { at, type Finding, ok, warn } from "./finding.ts";
import { addressOf } from "./node-state.ts";

/** The number of session records per partition whose size is measured. */
const SESSION_SAMPLES = 16;

/** The size of a session, if none is stored. */
const TYPICAL_SESSION_BYTES = 1_550;

/** The sizes of a login's idempotency record and of its audit entry. */
const REQUEST_BYTES = 440;
const ENTRY_BYTES = 430;

const FULL =
  "Redis is out of memory, so logins fail. If the other figures show free memory, lower " +
  "COATCHECK_REDIS_ENTERPRISE to the size of the database";

/** Reports what uses each primary's memory, and whether the audit trail will fit. */
export async function inspectCapacity(
  { client, keys, mode }: { client: ScriptClient; keys: KeySpace; mode: TrustMode },
  limits: AuditLimits,
): Promise<readonly Finding[]> {
  // A declared limit may be too high, but a full shard refuses any script without flags.
  const shards = mode.memoryScope({ node: [], database: primariesOf(client) });
  const probes = shards.map((shard) => shard.eval("#!lua\nreturn 1", 0).catch(replyCode));
  const findings = (await Promise.all(probes)).includes("OOM") ? [warn("capacity", FULL)] : [];
  const primaries = mode.memoryScope<readonly ScriptClient[]>({
    node: primariesOf(client),
    database: [client],
  });
  for (const primary of primaries) {
    const found = await measureNode(primary, keys, mode).then(
      (node) => (node.length === 0 ? [] : [describeMemory(node), checkHistory(node, limits)]),
      (error: unknown) => {
        if (error instanceof StoreUnavailableError) return [warn("capacity", error.message)];
        const code = replyCode(error);
        if (code === undefined) throw error;
        return [warn("capacity", `what uses the memory is unknown (Redis replied ${code})`)];
      },
    );
    const isOneOfSeveral = primaries.length > 1 && primary instanceof Redis;
    findings.push(...found.map((one) => (isOneOfSeveral ? at(addressOf(primary), one) : one)));
  }
  return findings;
}

async function measureNode(
  primary: ScriptClient,
  keys: KeySpace,
  mode: TrustMode,
): Promise<NodeMemory> {
  const base = await mode.baseArguments(primary, "measure_memory");
  const node: PartitionMemory[] = [];
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    try {
      const args = [keys.head(partition), SESSION_SAMPLES, ...base];
      const envelope = (await primary.eval(loadScript("measure_memory"), 1, ...args)) as unknown[];
      node.push(decodeMemory(partition, envelope[3]));
    } catch (error) {
      // Another node of the cluster has the partition.
      if (replyCode(error) !== "MOVED") throw error;
    }
  }
  return node;
}

function describeMemory(node: NodeMemory): Finding {
  const { usedBytes, limitBytes } = totalsOf(node);
  const count = sumOf(node, ["sessions"], ({ entries }) => entries);
  const sessions = sumOf(node, ["sessions"]);
  const log = sumOf(node, ["log"]);
  const history = log + sumOf(node, [...AUDIT_STREAMS, "legacy", "archive"]);
  const anonymous = Math.round(sumOf(node, ["sessions"], (size) => size.anonymous ?? 0));
  const buffers = usedBytes - dataBytes(node);
  const usage =
    `${count} stored sessions (about ${anonymous} anonymous) use about ${formatBytes(sessions)}, ` +
    `history ${formatBytes(history)} (of which the revocation log ${formatBytes(log)}), and ` +
    "other keys, such as idempotency records, and Redis itself " +
    formatBytes(Math.max(0, usedBytes - sessions - history)) +
    (buffers > 2 ** 20
      ? ` (of which large client buffers ${formatBytes(buffers)}; see CLIENT LIST)`
      : "");
  if (limitBytes === 0) return ok("capacity", usage);
  const evictable = TIERS.reduce((sum, tier) => sum + evictableBytes(node, tier), 0);
  const free = ROOM_FOR_LOGINS * limitBytes - usedBytes + evictable;
  const each = (sessions === 0 ? TYPICAL_SESSION_BYTES : sessions / count) + REQUEST_BYTES;
  // Each login also adds security history, which stays until it has filled its reserve.
  const unusedReserve = Math.max(0, SECURITY_RESERVE * limitBytes - sumOf(node, SECURITY_PARTS));
  const more = Math.floor(Math.max((free - unusedReserve) / each, free / (each + ENTRY_BYTES)));
  const fit =
    more > 0 ? `About ${more} more sessions fit` : "No more sessions fit, so logins are refused";
  if (usedBytes - evictable < (ROOM_FOR_ANONYMOUS - 0.01) * limitBytes)
    return ok("capacity", `${usage}. ${fit}`);
  return warn(
    "capacity",
    `${usage}. ${fit}. There is little or no memory for anonymous sessions, which a login form may ` +
      "need. Raise maxmemory, create fewer of them, as with saveUninitialized: false, or set " +
      "COATCHECK_EVICT_UNUSED_SESSIONS_AFTER, such as to 15m, to delete those of crawlers. If they " +
      "keep their cookies, also set COATCHECK_EVICT_IDLE_SESSIONS_AFTER, such as to 1h",
  );
}

function checkHistory(node: NodeMemory, limits: AuditLimits): Finding {
  const explanation = explainShortfall(forecastShortfall(node, limits));
  return explanation === undefined
    ? ok("history", "at the current rate, the audit trail fits into memory")
    : warn("history", explanation);
}
