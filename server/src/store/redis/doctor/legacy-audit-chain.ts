import { createHash } from "node:crypto";

import type { Cluster, Redis } from "ioredis";

/** A stream entry: its id, and its field names and values in turn, with `chain` last. */
type LegacyEntry = [id: Buffer, fields: Buffer[]];

/** The result of checking one stream. */
interface LegacyChain {
  readonly entries: number;
  /**
   * The id of the first entry whose hash does not match, "end" if the newest entry is missing, or
   * undefined if the chain is intact.
   */
  readonly brokenAt: string | undefined;
}

/** The stream to check. */
interface LegacyTrail {
  readonly head: string;
  readonly stream: string;
  /** Entries older than this instant may have expired. */
  readonly retainedSinceMs: number;
}

const PAGE = 1_000;
/** Enough pages for twice the first release's limit of 20,000 entries per stream. */
const PAGES_MAX = 40;

/**
 * Verifies a stream of the first release's audit trail (`lua/lib/legacy_trail.lua`). It has one
 * chain for all callers. The oldest entry is trusted, because its predecessor may have been trimmed.
 */
export async function inspectLegacyChain(
  client: Redis | Cluster,
  { head, stream, retainedSinceMs }: LegacyTrail,
): Promise<LegacyChain> {
  // Read the newest hash before the stream, because an instance of the first release may append an
  // entry between the two reads.
  const [newestAt, newestChain] = (await client.hget(head, stream))?.split(" ") ?? [];
  const entries = await readStream(client, head.replace(/head$/, stream));
  const chains = entries.map(([, fields]) => String(fields.at(-1)));
  const broken = entries.find(
    (entry, index) => index > 0 && chains[index] !== chainOf(chains[index - 1] ?? "", entry),
  );
  const hasExpired = entries.length === 0 && Number(newestAt) <= retainedSinceMs;
  const isEndMissing = newestChain !== undefined && !chains.includes(newestChain) && !hasExpired;
  return {
    entries: entries.length,
    brokenAt: broken?.[0].toString() ?? (isEndMissing ? "end" : undefined),
  };
}

/** Reads the newest entries, oldest first. */
async function readStream(client: Redis | Cluster, key: string): Promise<readonly LegacyEntry[]> {
  const newestFirst: LegacyEntry[] = [];
  let end = "+";
  for (let page = 0; page < PAGES_MAX; page += 1) {
    const found = await client.xrevrangeBuffer(key, end, "-", "COUNT", PAGE);
    newestFirst.push(...found);
    if (found.length < PAGE) break;
    end = `(${String(found.at(-1)?.[0])}`;
  }
  return newestFirst.reverse();
}

function chainOf(previous: string, [id, fields]: LegacyEntry): string {
  const hash = createHash("sha1").update(`${previous}\n${String(id).replace(/-.*/, "")}`);
  for (let position = 0; position + 3 < fields.length; position += 2) {
    const value = fields[position + 1] ?? "";
    hash.update(`\n${String(fields[position])} ${value.length}:`).update(value);
  }
  return hash.digest("hex");
}
