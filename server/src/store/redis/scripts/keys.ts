import { keyDigest, partitionAt } from "../../../session/partition.ts";

/** The version of the data schema that this release writes. It must match `lua/lib/log.lua`. */
export const SCHEMA = 1;

/**
 * The Redis Cluster hash tag of each partition. The tags must never change. Each maps to a
 * different sixteenth of the 16,384 slots, so an evenly split cluster spreads the partitions
 * evenly.
 */
export const HASH_TAGS: readonly string[] = [
  "18",
  "5x",
  "dj",
  "3r",
  "d2",
  "pv",
  "uh",
  "iy",
  "ly",
  "h9",
  "uv",
  "q6",
  "9s",
  "5f",
  "dt",
  "ha",
];

/** The names of the keys of one deployment, under its namespace. */
export interface KeySpace {
  readonly namespace: string;
  /**
   * The key of the hash that holds a partition's state. All keys of a partition share its hash tag.
   */
  head(partition: number): string;
  session(partition: number, sessionId: string): string;
  /** The key of the index of a subject's session ids. `subject` is the subject's digest. */
  index(partition: number, subject: string): string;
  /** The key of the index of the session ids that have a label. `label` is the label's digest. */
  label(partition: number, label: string): string;
  /** The Pub/Sub channel that announces which partition has new events. */
  readonly notificationChannel: string;
}

/**
 * Builds the key names for a namespace. Braces are rejected because they would change the hash tag,
 * and partitions would no longer map to their own cluster slots.
 */
export function createKeySpace(namespace: string): KeySpace {
  if (/[{}\s]/.test(namespace)) {
    throw new Error(
      `Cannot use the key namespace ${JSON.stringify(namespace)}: it must not contain braces or whitespace`,
    );
  }
  const prefixes = HASH_TAGS.map((tag) => `${namespace}{${tag}}:`);
  function prefix(partition: number): string {
    return partitionAt(prefixes, partition);
  }
  return {
    namespace,
    head: (partition) => `${prefix(partition)}head`,
    session: (partition, sessionId) => `${prefix(partition)}s:${sessionId}`,
    index: (partition, subject) => `${prefix(partition)}u:${subject}`,
    label: (partition, label) => `${prefix(partition)}l:${label}`,
    notificationChannel: `${namespace}nudge`,
  };
}

/**
 * The size of the tenant digest cache. Deployments usually have few tenants, and the cache saves
 * one hash per call.
 */
const TENANTS_MAX = 1_024;

/** Returns the digest that represents a tenant in Redis. */
export const tenantDigest = createTenantDigests();

/** Returns a function that computes tenant digests and caches the most recently added ones. */
function createTenantDigests(): (tenantId: string) => string {
  const digests = new Map<string, string>();
  return (tenantId) => {
    const known = digests.get(tenantId);
    if (known !== undefined) {
      return known;
    }
    const oldest = digests.size < TENANTS_MAX ? undefined : digests.keys().next().value;
    if (oldest !== undefined) {
      digests.delete(oldest);
    }
    const digest = keyDigest(tenantId);
    digests.set(tenantId, digest);
    return digest;
  };
}
