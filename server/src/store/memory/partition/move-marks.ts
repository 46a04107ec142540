import { keyDigest } from "../../../session/partition.ts";
import type { Revision } from "../../../session/revision.ts";
import {
  MARKED_KEYS_MAX,
  type MarkedUpdate,
  type MarkedValues,
  MOVE_MARKS_MAX,
  type MoveMarks,
  type MoveMarksQuery,
  type RegisterMigrationCommand,
} from "../../commands/move-marks.ts";
import type { RevocationScope } from "../../commands/revoke-sessions.ts";

/** Stands for all tenants. No tenant has an empty name. */
const ALL = "";

type Subject = Pick<MoveMarksQuery, "tenantId" | "subject">;

interface TenantMarks {
  count: number;
  overflow?: string;
}

interface LoggedAt {
  readonly revision: Revision;
  readonly nowMs: number;
}

/**
 * The revocations and subject updates of one partition that may cover a session which is still in an
 * old store (P-172). As in `lib/move_marks.lua`, they all expire with the last registration.
 */
export class MoveMarkTable {
  readonly #movingUntilMs = new Map<string, number>();
  readonly #revocations = new Map<string, string>();
  readonly #updates = new Map<string, MarkedUpdate>();
  readonly #tenants = new Map<string, TenantMarks>();

  register({ tenantIds = [ALL], keepMs }: RegisterMigrationCommand, nowMs: number): void {
    this.forgetExpired(nowMs);
    for (const tenantId of tenantIds) this.#movingUntilMs.set(tenantId, nowMs + keepMs);
  }

  markRevocation(scope: RevocationScope, at: LoggedAt): void {
    if (scope.kind === "all" ? this.#movingUntilMs.size === 0 : !this.#isMoving(scope, at)) return;
    const key = keyOf(scope);
    // The values no longer matter, and an erasure must not leave their digests.
    if (scope.kind === "subject" && this.#updates.delete(key)) this.#tenantOf(scope).count -= 1;
    if (scope.kind !== "subject" || this.#revocations.has(key) || this.#claim(scope, at))
      this.#revocations.set(key, String(at.revision.sequence));
  }

  markValues(owner: Subject, changed: MarkedValues, at: LoggedAt): void {
    if (Object.keys(changed).length === 0 || !this.#isMoving(owner, at)) return;
    const scope = subjectScope(owner);
    const key = keyOf(scope);
    const values = { ...this.#updates.get(key)?.values, ...changed };
    if (Object.keys(values).length > MARKED_KEYS_MAX) this.markRevocation(scope, at);
    else if (this.#updates.has(key) || this.#claim(owner, at))
      this.#updates.set(key, { revision: String(at.revision.sequence), values });
  }

  read(query: MoveMarksQuery, nowMs: number): Omit<MoveMarks, "head"> {
    this.forgetExpired(nowMs);
    const { tenantId, clientId } = query;
    const own = keyOf(subjectScope(query));
    const keys = [ALL, clientKey(tenantId, ""), clientKey(tenantId, clientId), own];
    return {
      revocations: [...new Set(keys)].flatMap((key) => this.#revocations.get(key) ?? []),
      update: this.#updates.get(own),
      overflow: this.#tenants.get(tenantId)?.overflow,
    };
  }

  forgetExpired(nowMs: number): void {
    if (this.#movingUntilMs.values().some((untilMs) => nowMs < untilMs)) return;
    for (const map of [this.#movingUntilMs, this.#revocations, this.#updates, this.#tenants])
      map.clear();
  }

  #isMoving({ tenantId }: Pick<Subject, "tenantId">, { nowMs }: LoggedAt): boolean {
    return [tenantId, ALL].some((key) => nowMs < (this.#movingUntilMs.get(key) ?? 0));
  }

  /** True if a further subject may be marked. Otherwise all of the tenant's subjects count as marked. */
  #claim(owner: Subject, { revision }: LoggedAt): boolean {
    const tenant = this.#tenantOf(owner);
    const isFull = tenant.count >= MOVE_MARKS_MAX;
    if (isFull) tenant.overflow = String(revision.sequence);
    else tenant.count += 1;
    return !isFull;
  }

  #tenantOf({ tenantId }: Subject): TenantMarks {
    const tenant = this.#tenants.get(tenantId) ?? { count: 0 };
    this.#tenants.set(tenantId, tenant);
    return tenant;
  }
}

function subjectScope({ tenantId, subject }: Subject): RevocationScope {
  return { kind: "subject", tenantId, subject, exceptSessionId: undefined };
}

function keyOf(scope: RevocationScope): string {
  if (scope.kind === "all") return ALL;
  return scope.kind === "tenant"
    ? clientKey(scope.tenantId, scope.clientId)
    : keyDigest("subject", scope.tenantId, scope.subject);
}

/** An empty client id stands for the whole tenant. */
function clientKey(tenantId: string, clientId: string): string {
  return keyDigest("client", tenantId, clientId);
}
