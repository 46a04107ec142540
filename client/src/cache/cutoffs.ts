import { BoundedMap } from "../base/bounded-map.js";
import type { RevocationEvent } from "../base/event.js";
import { compareRevisions, laterRevision, type Revision } from "../base/revision.js";
import type { Session, SessionEnd } from "../base/session.js";

/**
 * The revocations of many sessions at once, in one partition and one scope. All of
 * one scope are one record, whose bounds keep their maximum: an event that
 * arrives late or again must not revive anything.
 */
interface Cutoff {
  /** The revision before which the ended sessions were issued. */
  readonly issuedBefore: Revision | undefined;
  /** The time before which the ended sessions were created, in ms of the store's clock. */
  readonly createdBeforeMs: number;
  /**
   * The sessions exempted by the event that set `issuedBefore`, each with the bound
   * that held for it before: an event that exempts a session undoes no earlier one.
   */
  readonly except: ReadonlyMap<string, Revision | undefined>;
  /** The revision of the latest event: a reply computed before it is not kept. */
  readonly latest: Revision;
  readonly end: SessionEnd;
}

/** The effect of an event that ends many sessions. */
export interface Cut {
  /** True if the event told anything new. */
  readonly isNew: boolean;
  /** True if a session has ended by this event, or by an earlier one of the same scope. */
  readonly hasEnded: (session: Session, issued: Revision) => boolean;
}

/** The cutoffs that are remembered, by partition and scope. Their number is bounded. */
export class Cutoffs {
  readonly #records: BoundedMap<string, Cutoff>;

  /** Makes an empty memory. A cutoff that is forgotten hands its latest revision to `onEvict`. */
  constructor(capacity: number, onEvict: (latest: Revision) => void) {
    this.#records = new BoundedMap(capacity, (cutoff) => {
      onEvict(cutoff.latest);
    });
  }

  /** Adds an event. Its effect can be asked for even if there was no room to remember it. */
  apply(event: RevocationEvent): Cut {
    const scope = scopeOf(event);
    if (scope === undefined) return { isNew: false, hasEnded: () => false };
    const known = this.#records.get(scope);
    const next = merge(known, event);
    this.#records.set(scope, next);
    return {
      isNew:
        known === undefined ||
        known.issuedBefore !== next.issuedBefore ||
        known.createdBeforeMs !== next.createdBeforeMs,
      hasEnded: (session, issued) =>
        scopesCovering(session, issued.partition).includes(scope) && isUnder(next, session, issued),
    };
  }

  /** Finds the end of a session that a cutoff ended; undefined if none did. */
  endOf(session: Session, issued: Revision): SessionEnd | undefined {
    for (const cutoff of this.#covering(session, issued.partition)) {
      if (isUnder(cutoff, session, issued)) return cutoff.end;
    }
    return undefined;
  }

  /** Finds the latest event in whose scope a session is, even if it exempted the session. */
  latestCovering(session: Session, partition: number): Revision | undefined {
    let latest: Revision | undefined;
    for (const cutoff of this.#covering(session, partition)) {
      latest = laterRevision(latest, cutoff.latest);
    }
    return latest;
  }

  clear(): void {
    this.#records.clear();
  }

  *#covering(session: Session, partition: number): Generator<Cutoff> {
    if (this.#records.size === 0) return;
    for (const scope of scopesCovering(session, partition)) {
      const cutoff = this.#records.get(scope);
      if (cutoff !== undefined) yield cutoff;
    }
  }
}

function merge(known: Cutoff | undefined, event: RevocationEvent): Cutoff {
  const createdBeforeMs = event.target.kind === "tenant" ? event.target.createdBeforeMs : undefined;
  // An event with an instant speaks of sessions created before it and of no others.
  const bound = createdBeforeMs === undefined ? (event.cutoff ?? event.revision) : undefined;
  const raises = bound !== undefined && isAbove(bound, known?.issuedBefore);
  return {
    issuedBefore: raises ? bound : known?.issuedBefore,
    createdBeforeMs: Math.max(
      known?.createdBeforeMs ?? Number.NEGATIVE_INFINITY,
      createdBeforeMs ?? Number.NEGATIVE_INFINITY,
    ),
    except: raises ? exempt(event, known) : bindExempt(known?.except ?? new Map(), event, bound),
    latest: laterRevision(known?.latest, event.revision),
    end: {
      reason: event.reason,
      atMs: event.revokedAtMs,
      initiatingEntity: event.initiatingEntity,
      reasonUser: "",
    },
  };
}

function isAbove(bound: Revision, known: Revision | undefined): boolean {
  return known === undefined || compareRevisions(bound, known) > 0;
}

/** True if a cutoff has ended a session of its scope. */
function isUnder(cutoff: Cutoff, session: Session, issued: Revision): boolean {
  if (session.createdAtMs < cutoff.createdBeforeMs) return true;
  const bound = boundFor(session.sessionId, cutoff);
  return bound !== undefined && compareRevisions(issued, bound) < 0;
}

/** Returns the least revision at which a session that lives was issued. */
function boundFor(sessionId: string, cutoff: Cutoff): Revision | undefined {
  return cutoff.except.has(sessionId) ? cutoff.except.get(sessionId) : cutoff.issuedBefore;
}

function exempt(
  event: RevocationEvent,
  known: Cutoff | undefined,
): ReadonlyMap<string, Revision | undefined> {
  const ids = event.target.kind === "subject" ? event.target.except : [];
  return new Map(ids.map((id) => [id, known && boundFor(id, known)]));
}

/**
 * Binds the exempted sessions by an older event that arrives late: the event that exempted them
 * undoes it no more than if it had come in time.
 */
function bindExempt(
  exempted: Cutoff["except"],
  { target }: RevocationEvent,
  bound: Revision | undefined,
): Cutoff["except"] {
  if (bound === undefined || exempted.size === 0) return exempted;
  const ids = target.kind === "subject" ? target.except : [];
  return new Map(
    [...exempted].map(([id, own]) => [id, ids.includes(id) ? own : laterRevision(own, bound)]),
  );
}

function scopesCovering(session: Session, partition: number): readonly string[] {
  const { tenantId, clientId, subject } = session;
  const scopes = [
    scopeKey(partition, "all"),
    scopeKey(partition, "tenant", tenantId),
    scopeKey(partition, "client", tenantId, clientId),
  ];
  // Anonymous sessions have no subject, and no cutoff by one.
  return subject === "" ? scopes : [...scopes, scopeKey(partition, "subject", tenantId, subject)];
}

function scopeOf(event: RevocationEvent): string | undefined {
  const { target, tenantId } = event;
  const { partition } = event.revision;
  switch (target.kind) {
    case "subject":
      return scopeKey(partition, "subject", tenantId, target.subject);
    case "tenant":
      return target.clientId === ""
        ? scopeKey(partition, "tenant", tenantId)
        : scopeKey(partition, "client", tenantId, target.clientId);
    case "all":
      return scopeKey(partition, "all");
    case "session":
      return undefined;
  }
}

/** Builds the key of a scope. Each name carries its length, so that none reads as another (INC-05). */
function scopeKey(partition: number, kind: string, ...names: readonly string[]): string {
  return `${partition}:${kind}${names.map((name) => `:${name.length}:${name}`).join("")}`;
}
