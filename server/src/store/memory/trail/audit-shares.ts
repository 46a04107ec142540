import { createHash } from "node:crypto";

import type { AuditEntry } from "../../audit-trail.js";

/** The part of an entry that says whose it is. */
type Owned = Pick<AuditEntry, "caller" | "tenantId">;

/**
 * Counts who holds how much of a trail. The names are the digests of `lua/lib/trail.lua`, so
 * that of two with as many the same one gives here and in Redis.
 */
export class AuditShares {
  readonly #callers = new Map<string, number>();
  readonly #owners = new Map<string, Map<string, number>>();

  /** The owner whose oldest entry goes next: of the caller with most, the tenant with most. */
  get longest(): string | undefined {
    const caller = largest(this.#callers);
    return caller === undefined ? undefined : largest(this.#owners.get(caller) ?? new Map());
  }

  /** Counts an entry that came, or went. */
  count(entry: Owned, change: 1 | -1): void {
    const caller = digest(entry.caller);
    const owners = this.#owners.get(caller) ?? new Map<string, number>();
    this.#owners.set(caller, owners);
    add(owners, ownerOf(entry), change);
    add(this.#callers, caller, change);
    if (owners.size === 0) this.#owners.delete(caller);
  }
}

/** Names the owner of an entry: its caller and its tenant. */
export function ownerOf({ caller, tenantId }: Owned): string {
  return digest(`${Buffer.byteLength(caller)}:${caller}${tenantId}`);
}

function digest(text: string): string {
  return createHash("sha1").update(text).digest("hex").slice(0, 16);
}

function add(counts: Map<string, number>, name: string, change: number): void {
  const count = (counts.get(name) ?? 0) + change;
  if (count > 0) counts.set(name, count);
  else counts.delete(name);
}

/** Returns the name with the largest count; of several the last in order. */
function largest(counts: ReadonlyMap<string, number>): string | undefined {
  let found: string | undefined;
  let most = 0;
  for (const [name, count] of counts) {
    if (count > most || (count === most && found !== undefined && name > found)) {
      found = name;
      most = count;
    }
  }
  return found;
}
