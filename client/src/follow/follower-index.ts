import type { RevocationEvent } from "../base/event.ts";
import { partitionOf } from "../base/revision.ts";
import type { Session } from "../base/session.ts";

/** A position in the list of group events. The list lives only as long as a follower refers to it. */
interface Cursor {
  next?: Cursor & { readonly event: RevocationEvent; readonly key: string };
}

/**
 * Finds the followers that an event may affect, without visiting any other.
 *
 * A group event targets a subject, a tenant or all sessions. A follower may learn its subject and
 * tenant only from its first response, so it is matched with the group events until then afterwards.
 */
export class FollowerIndex<Follower extends { readonly sessionId: string }> {
  readonly #byKey = new Map<string, Set<Follower>>();
  /** Each follower's keys, and its cursor while its session is unknown. */
  readonly #entries = new Map<Follower, { keys: readonly string[]; cursor?: Cursor }>();
  #end: Cursor = {};

  get size(): number {
    return this.#entries.size;
  }

  has(follower: Follower): boolean {
    return this.#entries.has(follower);
  }

  all(): readonly Follower[] {
    return [...this.#entries.keys()];
  }

  add(follower: Follower): void {
    this.#put(follower, { keys: [follower.sessionId], cursor: this.#end });
  }

  /** Indexes a follower by its session's groups, once. Returns the events that it missed without them. */
  identify(follower: Follower, session: Session): readonly RevocationEvent[] {
    const entry = this.#entries.get(follower);
    if (entry?.cursor === undefined) return [];
    const { sessionId } = follower;
    const partition = partitionOf(sessionId);
    const { tenantId, subject } = session;
    const groups = [[], [tenantId], [tenantId, subject]].map((path) => groupKey(partition, path));
    this.delete(follower);
    this.#put(follower, { keys: [sessionId, ...groups] });
    const missed: RevocationEvent[] = [];
    for (let link = entry.cursor.next; link !== undefined; link = link.next)
      if (groups.includes(link.key)) missed.push(link.event);
    return missed;
  }

  delete(follower: Follower): void {
    for (const key of this.#entries.get(follower)?.keys ?? []) {
      const followers = this.#byKey.get(key);
      followers?.delete(follower);
      if (followers?.size === 0) this.#byKey.delete(key);
    }
    this.#entries.delete(follower);
  }

  /** Returns the followers that an event targets, and retains a group event for `identify`. */
  match(event: RevocationEvent): readonly Follower[] {
    const key = keyOf(event);
    if (event.target.kind !== "session") {
      this.#end.next = { event, key };
      this.#end = this.#end.next;
    }
    return [...(this.#byKey.get(key) ?? [])];
  }

  #put(follower: Follower, entry: { keys: readonly string[]; cursor?: Cursor }): void {
    this.#entries.set(follower, entry);
    for (const key of entry.keys)
      this.#byKey.set(key, (this.#byKey.get(key) ?? new Set<Follower>()).add(follower));
  }
}

function keyOf({ target, tenantId, revision: { partition } }: RevocationEvent): string {
  switch (target.kind) {
    case "session":
      return target.sessionId;
    case "subject":
      return groupKey(partition, [tenantId, target.subject]);
    case "tenant":
      return groupKey(partition, [tenantId]);
    case "all":
      return groupKey(partition, []);
  }
}

/** A group event is logged once in each partition, and applies only there. */
function groupKey(partition: number, path: readonly string[]): string {
  return JSON.stringify([partition, ...path]);
}
