import type { Cluster, Redis } from "ioredis";

import type { Clock } from "../../../base/clock.ts";
import { PARTITION_COUNT } from "../../../session/partition.ts";
import { AUDIT_STREAMS } from "../../audit-trail.ts";
import type { KeySpace } from "../scripts/keys.ts";
import { type ChainedEntry, findChainBreak } from "./audit-chain.ts";
import { type Finding, ok, refuse } from "./finding.ts";
import { inspectLegacyChain } from "./legacy-audit-chain.ts";

/**
 * The shortest `audit_retention` of the releases that do not record `aged:<trail>` when they delete
 * a trail's last entry.
 */
const AUDIT_RETENTION_MS_MIN = 3_600_000;
/** The number of audit offsets per millisecond. It must match `lua/lib/trail.lua`. */
const OFFSETS_PER_MS = 1_024;
/**
 * The number of entries or owners that are read per request. An owner is a pair of caller and
 * tenant.
 */
const CHAIN_PAGE = 1_000;
/** The maximum number of pages per stream whose hash chain is verified. */
const CHAIN_PAGES_MAX = 40;

/**
 * The key names of the audit trail, and the clock that decides whether an entry may have expired.
 */
interface InspectedTrail {
  readonly keys: KeySpace;
  readonly clock: Clock;
}

/** Verifies the hash chain of the audit trail in every partition (S-45). */
export async function inspectAuditTrail(
  client: Redis | Cluster,
  { keys, clock }: InspectedTrail,
): Promise<Finding> {
  const broken: string[] = [];
  let entries = 0;
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    for (const stream of AUDIT_STREAMS) {
      const head = keys.head(partition);
      const key = head.replace(/head$/, `a:${stream}`);
      const newest = await client.hget(head, `newest:${stream}`);
      // Memory pressure may empty a routine trail.
      const isDeleted =
        !stream.startsWith("routine") &&
        (await isTrimmed(client, key, { newest, nowMs: clock.wallMs() })) &&
        Number(await client.hget(head, `aged:${stream}`)) <= Number(newest);
      const missing = isDeleted ? newest : await findMissingEnd(client, key);
      const chain = await readChain(client, key);
      entries += chain.length;
      const offset = missing ?? findChainBreak(chain)?.offset;
      if (offset !== undefined) broken.push(`${key} at ${offset}`);

      const retainedSinceMs = clock.wallMs() - AUDIT_RETENTION_MS_MIN;
      const legacy = await inspectLegacyChain(client, { head, stream, retainedSinceMs });
      entries += legacy.entries;
      if (legacy.brokenAt !== undefined) {
        broken.push(`${head.replace(/head$/, stream)} at ${legacy.brokenAt}`);
      }
    }
  }
  return broken.length === 0
    ? ok("audit-chain", `the hash chain of the audit trail is intact (${entries} entries checked)`)
    : refuse(
        "audit-chain",
        "audit entries were edited, inserted or deleted outside Coatcheck. Find out who else " +
          `can write to this Redis. The hash chain breaks in ${broken.join("; ")}`,
      );
}

/**
 * True if the newest entry recorded in the partition's head is missing, although it is too recent
 * to have expired.
 */
async function isTrimmed(
  client: Redis | Cluster,
  key: string,
  { newest, nowMs }: { readonly newest: string | null; readonly nowMs: number },
): Promise<boolean> {
  if (newest === null || nowMs - Number(newest) / OFFSETS_PER_MS >= AUDIT_RETENTION_MS_MIN) {
    return false;
  }
  return (await client.zcount(key, newest, newest)) === 0;
}

/**
 * Finds an owner (a caller and tenant) whose newest entry is missing, and returns that entry's
 * offset.
 */
async function findMissingEnd(client: Redis | Cluster, key: string): Promise<string | undefined> {
  const callers = await client.zrange(`${key}:c`, 0, "-1");
  const owners: string[] = [];
  for (const caller of callers)
    owners.push(...(await client.zrange(`${key}:c:${caller}`, 0, "-1")));
  for (let first = 0; first < owners.length; first += CHAIN_PAGE) {
    const ends = await Promise.all(
      owners.slice(first, first + CHAIN_PAGE).map(async (owner) => {
        const offsetsKey = `${key}:o:${owner}`;
        const end = await client.lindex(offsetsKey, -1);
        if (end === null || (await client.zcount(key, end, end)) > 0) return undefined;
        // An entry and its offset are deleted together, so the entry is missing only if its offset
        // is still listed.
        return (await client.lindex(offsetsKey, -1)) === end ? end : undefined;
      }),
    );
    const missing = ends.find((end) => end !== undefined);
    if (missing !== undefined) return missing;
  }
  return undefined;
}

/** Reads the newest entries of a trail, and returns them oldest first. */
async function readChain(client: Redis | Cluster, key: string): Promise<readonly ChainedEntry[]> {
  const newestFirst: ChainedEntry[] = [];
  let end = "+inf";
  for (let page = 0; page < CHAIN_PAGES_MAX; page += 1) {
    const range = ["BYSCORE", "REV", "LIMIT", 0, CHAIN_PAGE, "WITHSCORES"] as const;
    const found = await client.zrange(key, end, "0", ...range);
    for (let position = 0; position < found.length; position += 2) {
      newestFirst.push({ text: found[position] ?? "", offset: found[position + 1] ?? "" });
    }
    if (found.length < 2 * CHAIN_PAGE) break;
    end = `(${found.at(-1) ?? ""}`;
  }
  return newestFirst.reverse();
}
