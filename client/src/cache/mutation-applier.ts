import type { RevocationEvent } from "../base/event.ts";
import type { Instant } from "../base/instant.ts";
import type { Revision } from "../base/revision.ts";
import type { SessionEnd } from "../base/session.ts";
import type { EntryTable } from "./entry-table.ts";
import type { EventApplier } from "./event-applier.ts";
import type { KnownRevocations } from "./known-revocations.ts";
import type { MutationOrder } from "./mutation-order.ts";

interface MutationApplierContext {
  readonly entries: EntryTable;
  readonly revocations: KnownRevocations;
  readonly events: EventApplier;
  readonly order: MutationOrder;
  readonly raiseMinCacheableRevision: (revision: Revision) => void;
}

/**
 * Applies this client's own mutations to the cache. A revocation is applied as the event that the
 * log will deliver later. Any other mutation drops the affected entries.
 */
export class MutationApplier {
  readonly #context: MutationApplierContext;

  constructor(context: MutationApplierContext) {
    this.#context = context;
  }

  /**
   * Applies one mutation. Returns its revocation event, unless it has none or the event was already
   * known.
   */
  apply(mutation: OwnMutation, now: Instant): RevocationEvent | undefined {
    const { entries, revocations, order } = this.#context;
    switch (mutation.kind) {
      case "revoked":
        order.recordCompletion(mutation.sessionId, now);
        return this.#applyEvent(toEvent(mutation));
      case "changed":
        order.recordCompletion(mutation.sessionId, now);
        revocations.recordChange(mutation.sessionId, mutation.revision);
        if (entries.get(mutation.sessionId)?.sendSequence !== mutation.validatedBy)
          entries.drop(mutation.sessionId);
        return undefined;
      case "uncertain":
        order.recordCompletion(mutation.sessionId, now);
        entries.drop(mutation.sessionId);
        return undefined;
      case "cutoff": {
        const { target, tenantId } = mutation.event;
        if (target.kind !== "subject") order.recordCompletionForAll(now);
        else order.recordCompletionForSubject({ tenantId, subject: target.subject }, now);
        return this.#applyEvent(mutation.event);
      }
      case "subject-uncertain":
        order.recordCompletionForSubject(mutation, now);
        this.#dropSubject(mutation);
        return undefined;
      case "tenant-uncertain":
        order.recordCompletionForAll(now);
        this.#dropTenant(mutation);
        return undefined;
    }
  }

  #applyEvent(event: RevocationEvent): RevocationEvent | undefined {
    return this.#context.events.apply(event) ? event : undefined;
  }

  #dropSubject(mutation: Extract<OwnMutation, { kind: "subject-uncertain" }>): void {
    const { entries, events } = this.#context;
    const { tenantId, subject, revision } = mutation;
    if (revision !== undefined) events.markSubject(tenantId, subject, revision);
    for (const { snapshot } of entries.entriesOfSubject(tenantId, subject)) {
      entries.drop(snapshot.session.sessionId);
    }
  }

  #dropTenant(mutation: Extract<OwnMutation, { kind: "tenant-uncertain" }>): void {
    const { entries, raiseMinCacheableRevision } = this.#context;
    for (const revision of mutation.revisions) raiseMinCacheableRevision(revision);
    for (const { snapshot } of [...entries.values()]) {
      if (snapshot.session.tenantId === mutation.tenantId) entries.drop(snapshot.session.sessionId);
    }
  }
}

function toEvent(mutation: Extract<OwnMutation, { kind: "revoked" }>): RevocationEvent {
  const { sessionId, revision, sessionEnd, tenantId = "" } = mutation;
  return {
    revision,
    eventId: "",
    kind: "revoked",
    trigger: undefined,
    target: { kind: "session", sessionId },
    cutoff: undefined,
    tenantId,
    reason: sessionEnd.reason,
    initiatingEntity: sessionEnd.initiatingEntity,
    revokedAtMs: sessionEnd.atMs,
  };
}

/**
 * The effect of one of this client's own calls. It is applied to the cache before the call's
 * promise resolves, so that a caller that awaited a revocation never sees the session as valid
 * again.
 */
export type OwnMutation =
  | {
      readonly kind: "revoked";
      readonly sessionId: string;
      readonly revision: Revision;
      readonly sessionEnd: SessionEnd;
      /** The tenant that the call was for. */
      readonly tenantId?: string;
    }
  | {
      readonly kind: "changed";
      readonly sessionId: string;
      readonly revision: Revision;
      /** The `sendSequence` of the validation that the call carried. Its cache entry stays. */
      readonly validatedBy?: number | undefined;
    }
  /** The call may have changed the session, so its cache entry may be out of date. */
  | {
      readonly kind: "uncertain";
      readonly sessionId: string;
      /** True if the call failed, and was not meant to lock out the token's holder. */
      readonly keepsAccess?: boolean;
    }
  /** The call revoked a group of sessions. `event` matches the event that the log will deliver. */
  | { readonly kind: "cutoff"; readonly event: RevocationEvent }
  /** Some sessions of a subject may have ended, and the reply does not name them. */
  | {
      readonly kind: "subject-uncertain";
      readonly tenantId: string;
      readonly subject: string;
      readonly revision: Revision | undefined;
    }
  /** Any session of a tenant may have ended, at these revisions or before. */
  | {
      readonly kind: "tenant-uncertain";
      readonly tenantId: string;
      readonly revisions: readonly Revision[];
    };
