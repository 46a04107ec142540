import { type AuditEntry, callerDigest, ownerOf } from "../../audit-trail.ts";

type OwnerFields = Pick<AuditEntry, "caller" | "tenantId">;

/**
 * Counts an audit stream's entries per caller and tenant, to choose which entry to evict. The keys
 * are the same digests as in `lua/lib/trail.lua`, so that both stores break ties in the same way.
 */
export class AuditShares {
  readonly #callers = new Map<string, number>();
  readonly #owners = new Map<string, Map<string, number>>();

  /**
   * The owner whose oldest entry is evicted next. It is the caller with the most entries, combined
   * with that caller's tenant with the most entries.
   */
  get largestOwner(): string | undefined {
    const caller = largest(this.#callers);
    return caller === undefined ? undefined : largest(this.#owners.get(caller) ?? new Map());
  }

  /** Updates the counts for an entry that was added (1) or removed (-1). */
  count(entry: OwnerFields, change: 1 | -1): void {
    const caller = callerDigest(entry.caller);
    const owners = this.#owners.get(caller) ?? new Map<string, number>();
    this.#owners.set(caller, owners);
    add(owners, ownerOf(entry), change);
    add(this.#callers, caller, change);
    if (owners.size === 0) this.#owners.delete(caller);
  }
}

function add(counts: Map<string, number>, name: string, change: number): void {
  const count = (counts.get(name) ?? 0) + change;
  if (count > 0) counts.set(name, count);
  else counts.delete(name);
}

/** Returns the name with the largest count. In a tie, the name that sorts last wins. */
function largest(counts: ReadonlyMap<string, number>): string | undefined {
  let found: string | undefined;
  let largestCount = 0;
  for (const [name, count] of counts) {
    if (count > largestCount || (count === largestCount && found !== undefined && name > found)) {
      found = name;
      largestCount = count;
    }
  }
  return found;
}
