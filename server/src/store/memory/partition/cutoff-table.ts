import {
  type Cutoff,
  firstCutoff,
  type IssuedSession,
  strongerCutoff,
} from "../../../session/rules/cutoff.ts";

/** The maximum number of active cutoffs by client id that one tenant may have. */
export const CLIENT_CUTOFFS_MAX = 1_000;

/** The digests of a session's subject, tenant and client id, by which its cutoffs are looked up. */
interface CutoffKeys {
  /** Undefined for an anonymous session: no subject cutoff covers it. */
  readonly subjectKey: string | undefined;
  readonly tenantKey: string;
  readonly clientKey: string;
}

/** The scope of a cutoff: one subject, one tenant, one client id, or all sessions. */
export type CutoffScope =
  | { readonly kind: "subject"; readonly subjectKey: string }
  | { readonly kind: "tenant"; readonly tenantKey: string }
  | { readonly kind: "client"; readonly tenantKey: string; readonly clientKey: string }
  | { readonly kind: "all" };

/**
 * The active cutoffs of one partition. A scope can have one cutoff by revision and one by creation
 * time, because neither implies the other.
 */
export class CutoffTable {
  readonly #cutoffs = new Map<string, Cutoff>();
  readonly #clientFields = new Map<string, Set<string>>();

  /**
   * The number of active cutoffs.
   *
   * @internal Tests use it to check that obsolete cutoffs are dropped.
   */
  get size(): number {
    return this.#cutoffs.size;
  }

  /** Returns the earliest cutoff that covers the session, or undefined if none does. */
  find(keys: CutoffKeys, session: IssuedSession): Cutoff | undefined {
    const cutoffs = fieldsCovering(keys)
      .map((field) => this.#cutoffs.get(field))
      .filter((cutoff) => cutoff !== undefined);
    return firstCutoff(cutoffs, session);
  }

  isEndedByTenantCutoff(
    { tenantKey }: Pick<CutoffKeys, "tenantKey">,
    session: IssuedSession,
  ): boolean {
    const cutoff = this.#cutoffs.get(fieldOf({ kind: "tenant", tenantKey }, false));
    return cutoff !== undefined && firstCutoff([cutoff], session) !== undefined;
  }

  /** False if the cutoff would exceed the tenant's limit of `CLIENT_CUTOFFS_MAX`. */
  hasCapacityFor(scope: CutoffScope, isTimeBased: boolean): boolean {
    if (scope.kind !== "client") {
      return true;
    }
    const fields = this.#clientFields.get(scope.tenantKey);
    return (
      fields === undefined ||
      fields.size < CLIENT_CUTOFFS_MAX ||
      fields.has(fieldOf(scope, isTimeBased))
    );
  }

  /** Stores a cutoff, unless a stronger one of the same scope and kind exists. */
  add(scope: CutoffScope, cutoff: Omit<Cutoff, "canExempt">): void {
    const field = fieldOf(scope, cutoff.createdBeforeMs !== undefined);
    const added = { ...cutoff, canExempt: scope.kind === "subject" };
    this.#cutoffs.set(field, strongerCutoff(this.#cutoffs.get(field), added));
    if (scope.kind === "client") {
      const fields = this.#clientFields.get(scope.tenantKey) ?? new Set();
      this.#clientFields.set(scope.tenantKey, fields.add(field));
    }
  }

  /** Drops a subject's cutoff. It is called when the subject's index becomes empty. */
  dropSubject(subjectKey: string): void {
    this.#cutoffs.delete(fieldOf({ kind: "subject", subjectKey }, false));
  }

  /**
   * Drops the tenant, client and global cutoffs that were set before `instantMs`. The caller
   * ensures that no session covered by them remains.
   */
  dropSetBefore(instantMs: number): void {
    for (const [field, cutoff] of this.#cutoffs) {
      if (!field.startsWith("s:") && cutoff.end.atMs < instantMs) {
        this.#cutoffs.delete(field);
        this.#forgetClientField(field);
      }
    }
  }

  #forgetClientField(field: string): void {
    for (const [tenantKey, fields] of this.#clientFields) {
      if (fields.delete(field) && fields.size === 0) {
        this.#clientFields.delete(tenantKey);
      }
    }
  }
}

function fieldsCovering({ subjectKey, tenantKey, clientKey }: CutoffKeys): readonly string[] {
  const scopes: CutoffScope[] = [
    { kind: "tenant", tenantKey },
    { kind: "client", tenantKey, clientKey },
    { kind: "all" },
  ];
  const fields = scopes.flatMap((scope) => [fieldOf(scope, false), fieldOf(scope, true)]);
  return subjectKey === undefined
    ? fields
    : [fieldOf({ kind: "subject", subjectKey }, false), ...fields];
}

function fieldOf(scope: CutoffScope, isTimeBased: boolean): string {
  const before = isTimeBased ? "before:" : "";
  switch (scope.kind) {
    case "subject":
      return `s:${scope.subjectKey}`;
    case "tenant":
      return `${before}t:${scope.tenantKey}`;
    case "client":
      return `${before}c:${scope.clientKey}`;
    case "all":
      return `${before}a`;
  }
}
