import { BoundedMap } from "../base/bounded-map.ts";
import type { RevocationEvent } from "../base/event.ts";
import { compareRevisions, laterRevision, type Revision } from "../base/revision.ts";
import type { Session, SessionEnd } from "../base/session.ts";

/**
 * The merged cutoff events of one scope (such as a subject or a tenant) in one partition. Its
 * bounds only ever increase, so a late or duplicate event cannot revive a session.
 */
interface Cutoff {
  /** Sessions issued before this revision have ended. */
  readonly issuedBefore: Revision | undefined;
  /** Sessions created before this time have ended, in ms on the store's clock. */
  readonly createdBeforeMs: number;
  /**
   * The sessions that the event which set `issuedBefore` exempted. Each maps to the bound that
   * applied to it earlier, because an exemption does not undo an earlier cutoff.
   */
  readonly except: ReadonlyMap<string, Revision | undefined>;
  /** The revision of the latest event. A response computed before it is not cached. */
  readonly latest: Revision;
  readonly sessionEnd: SessionEnd;
}

/** The fields of a session that a revocation can name. They never change. */
export type SessionIdentity = Pick<
  Session,
  "sessionId" | "tenantId" | "clientId" | "subject" | "createdAtMs"
>;

export interface CutoffEffect {
  /** True if the event raised a bound or is the first of its scope. */
  readonly isNew: boolean;
  /** True if a session has ended by this event, or by an earlier one of the same scope. */
  readonly endsSession: (session: SessionIdentity, issued: Revision) => boolean;
}

/** A bounded store of cutoffs, keyed by partition and scope. */
export class Cutoffs {
  readonly #records: BoundedMap<string, Cutoff>;

  /** Creates an empty store. When a cutoff is evicted, `onEvict` receives its latest revision. */
  constructor(capacity: number, onEvict: (latest: Revision) => void) {
    this.#records = new BoundedMap(capacity, (cutoff) => {
      onEvict(cutoff.latest);
    });
  }

  get size(): number {
    return this.#records.size;
  }

  /**
   * Adds an event and returns its effect, which is usable even if the cutoff was evicted
   * immediately.
   */
  apply(event: RevocationEvent): CutoffEffect {
    const scope = scopeOf(event);
    if (scope === undefined) return { isNew: false, endsSession: () => false };
    const existing = this.#records.get(scope);
    const next = merge(existing, event);
    this.#records.set(scope, next);
    return {
      isNew:
        existing === undefined ||
        existing.issuedBefore !== next.issuedBefore ||
        existing.createdBeforeMs !== next.createdBeforeMs,
      endsSession: (session, issued) =>
        scopesCovering(session, issued.partition).includes(scope) &&
        isEndedBy(next, session, issued),
    };
  }

  /** Returns when and why a cutoff ended the session; undefined if none did. */
  endOf(session: SessionIdentity, issued: Revision): SessionEnd | undefined {
    for (const cutoff of this.#covering(session, issued.partition)) {
      if (isEndedBy(cutoff, session, issued)) return cutoff.sessionEnd;
    }
    return undefined;
  }

  /**
   * Returns the revision of the latest cutoff whose scope includes the session, even if it exempted
   * it.
   */
  latestCovering(session: SessionIdentity, partition: number): Revision | undefined {
    let latest: Revision | undefined;
    for (const cutoff of this.#covering(session, partition)) {
      latest = laterRevision(latest, cutoff.latest);
    }
    return latest;
  }

  clear(): void {
    this.#records.clear();
  }

  *#covering(session: SessionIdentity, partition: number): Generator<Cutoff> {
    if (this.#records.size === 0) return;
    for (const scope of scopesCovering(session, partition)) {
      const cutoff = this.#records.get(scope);
      if (cutoff !== undefined) yield cutoff;
    }
  }
}

/** Returns the test for whether a group's revocation, taken alone, ends a session. */
export function cutoffRuleOf(event: RevocationEvent): CutoffEffect["endsSession"] {
  return new Cutoffs(0, () => undefined).apply(event).endsSession;
}

function merge(existing: Cutoff | undefined, event: RevocationEvent): Cutoff {
  const createdBeforeMs = event.target.kind === "tenant" ? event.target.createdBeforeMs : undefined;
  // An event with `createdBeforeMs` applies only to sessions created before that time.
  const bound = createdBeforeMs === undefined ? (event.cutoff ?? event.revision) : undefined;
  const raisesBound = bound !== undefined && isAbove(bound, existing?.issuedBefore);
  return {
    issuedBefore: raisesBound ? bound : existing?.issuedBefore,
    createdBeforeMs: Math.max(
      existing?.createdBeforeMs ?? Number.NEGATIVE_INFINITY,
      createdBeforeMs ?? Number.NEGATIVE_INFINITY,
    ),
    except: raisesBound
      ? exemptionsOf(event, existing)
      : applyToExemptions(existing?.except ?? new Map(), event, bound),
    latest: laterRevision(existing?.latest, event.revision),
    // A look-back applies the oldest event last.
    sessionEnd:
      existing && isAbove(existing.latest, event.revision)
        ? existing.sessionEnd
        : sessionEndOf(event),
  };
}

function isAbove(bound: Revision, existing: Revision | undefined): boolean {
  return existing === undefined || compareRevisions(bound, existing) > 0;
}

function isEndedBy(cutoff: Cutoff, session: SessionIdentity, issued: Revision): boolean {
  if (session.createdAtMs < cutoff.createdBeforeMs) return true;
  const bound = boundFor(session.sessionId, cutoff);
  return bound !== undefined && compareRevisions(issued, bound) < 0;
}

/** Returns the revision before which the session must have been issued for the cutoff to end it. */
function boundFor(sessionId: string, cutoff: Cutoff): Revision | undefined {
  return cutoff.except.has(sessionId) ? cutoff.except.get(sessionId) : cutoff.issuedBefore;
}

function exemptionsOf(
  event: RevocationEvent,
  existing: Cutoff | undefined,
): ReadonlyMap<string, Revision | undefined> {
  const ids = event.target.kind === "subject" ? event.target.except : [];
  return new Map(ids.map((id) => [id, existing && boundFor(id, existing)]));
}

/**
 * Applies an older event that arrived late to the exempted sessions. The result is the same as if
 * the events had arrived in order: a later exemption does not undo an earlier cutoff.
 */
function applyToExemptions(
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

function scopesCovering(session: SessionIdentity, partition: number): readonly string[] {
  const { tenantId, clientId, subject } = session;
  const scopes = [
    scopeKey(partition, "all"),
    scopeKey(partition, "tenant", tenantId),
    scopeKey(partition, "client", tenantId, clientId),
  ];
  // Anonymous sessions have no subject, so no subject cutoff applies to them.
  return subject === "" ? scopes : [...scopes, subjectKey(partition, tenantId, subject)];
}

function scopeOf(event: RevocationEvent): string | undefined {
  const { target, tenantId } = event;
  const { partition } = event.revision;
  switch (target.kind) {
    case "subject":
      return subjectKey(partition, tenantId, target.subject);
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

/** Returns the key of a subject's sessions in one partition. It cannot equal a session id. */
export function subjectKey(partition: number, tenantId: string, subject: string): string {
  return scopeKey(partition, "subject", tenantId, subject);
}

/**
 * Builds a scope's key. Each name is prefixed with its length, so that keys cannot collide
 * (INC-05).
 */
function scopeKey(partition: number, kind: string, ...names: readonly string[]): string {
  return `${partition}:${kind}${names.map((name) => `:${name.length}:${name}`).join("")}`;
}

/**
 * Returns the outcome for the tokens of a revoked session. A replaced session is `rotated`, so that
 * a request racing with a login does not log the user out.
 */
export function outcomeOf({ reason }: SessionEnd): "rotated" | "revoked" {
  return reason === "replaced" ? "rotated" : "revoked";
}

/** Returns when and why an event ended its sessions. */
export function sessionEndOf(event: RevocationEvent): SessionEnd {
  return {
    reason: event.reason,
    atMs: event.revokedAtMs,
    initiatingEntity: event.initiatingEntity,
    reasonUser: "",
  };
}
