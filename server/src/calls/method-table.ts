import {
  AdminServiceService,
  RevocationServiceService,
  SessionServiceService,
} from "@coatcheck/proto";

import type { Role } from "../configuration/callers/caller.ts";

/*
 * The admission rules of every RPC method: roles and tenant scope (authorization.ts), shedding
 * class (shedding-order.ts) and weight (weights.ts).
 *
 * The table's type is derived from the generated services. A new method does not compile until it
 * has a row here, and a row compiles only if the request has the field that its tenant scope needs.
 * At run time, a method without a row is rejected (S-27).
 *
 * `tenants` defines how a call is restricted to the caller's tenants (S-28):
 *
 * - `field`: the request names one tenant, which the caller must have access to. If the request
 *   uses `any_tenant` instead, it is treated as `filter`.
 * - `filter`: the request lists tenants, and the caller must have access to all of them. An empty
 *   list means all of the caller's tenants.
 * - `optional`: like `field`, but an empty value means all tenants, so only a caller with access to
 *   all tenants may leave it empty.
 * - `items`: each item names its own tenant. The handler fails an item with a forbidden tenant
 *   without affecting the other items.
 * - `record`: the request names a session or a token. The store checks the session's tenant against
 *   the caller's tenants and against the tenant in the request, if any. Another tenant's session is
 *   reported as not found, so that its existence is not revealed.
 * - `deployment`: the call affects all tenants, so the caller must have access to all of them.
 */

/** How a call is restricted to the caller's tenants. */
export type TenantScope = "field" | "filter" | "optional" | "items" | "record" | "deployment";

/** A weight that is proportional to the request's number of items or its page size. */
interface PerItem<Field> {
  readonly of: Field;
  readonly each: number;
  /** The count to assume if the request gives none. @default PAGE_SIZE_DEFAULT */
  readonly defaultCount?: number;
}

export type SheddingClass = "list" | "create" | "touch" | "validate" | "sync" | "revoke";

/** How a unary call counts towards the load. Streams have their own limits. */
interface Load<Field> {
  readonly shed: SheddingClass;
  readonly weight: number | PerItem<Field>;
}

interface MethodRow extends Partial<Load<string>> {
  /** The roles that may call. Any one of them is enough. */
  readonly roles: readonly Role[];
  readonly tenants: TenantScope;
}

type Services = typeof SessionServiceService &
  typeof RevocationServiceService &
  typeof AdminServiceService;

/** The name of an RPC method in the generated code. */
export type MethodName = keyof Services;

/** The request of a method, decoded. */
type RequestOf<Method extends MethodName> = ReturnType<Services[Method]["requestDeserialize"]>;

/** The methods that identify a session by id or token. Their tenant field is a precondition. */
type SessionScopedMethod =
  | "getSession"
  | "updateSession"
  | "rotateSession"
  | "revokeSession"
  | "recoverSession"
  | "touchSessions";

/** An item of a batch, or of a stream. A stream's item has a request, which may name a tenant. */
type ItemWithTenant = { readonly tenantId: string } | { readonly timeoutMs: number };

type StreamMethod = "watchRevocations" | Extract<MethodName, `stream${string}`>;

/** The tenant scopes that a request type supports, based on its fields. */
type ScopeOf<Request> = Request extends { readonly tenantId: string }
  ? "field" | "optional"
  : Request extends { readonly tenantIds: readonly string[] }
    ? "filter"
    : Request extends { readonly items: readonly ItemWithTenant[] }
      ? "items"
      : "record" | "deployment";

type MethodTable = {
  readonly [Method in MethodName]: MethodRow & {
    readonly tenants: Method extends SessionScopedMethod ? "record" : ScopeOf<RequestOf<Method>>;
  } & (Method extends StreamMethod ? unknown : Load<keyof RequestOf<Method>>);
};

const READERS = ["issuer", "revoker", "auditor", "admin"] as const;
const OBSERVERS = ["auditor", "admin"] as const;

/** One row per method. A caller with several roles may do what any of them may. */
export const RPC_METHODS: MethodTable = {
  // Concurrent calls share their reads of the log.
  beginLogin: { roles: ["issuer"], tenants: "field", shed: "create", weight: 1 },
  createSession: { roles: ["issuer"], tenants: "field", shed: "create", weight: 1 },
  validateSession: { roles: ["validator"], tenants: "field", shed: "validate", weight: 1 },
  // It serves users who are already logged in, so it is shed as late as a validation.
  delegateSession: { roles: ["issuer"], tenants: "field", shed: "validate", weight: 1 },
  batchValidateSessions: {
    roles: ["validator"],
    tenants: "items",
    shed: "validate",
    weight: { of: "items", each: 1 },
  },
  // Each item is admitted by the row of its unary method.
  streamValidations: { roles: ["validator"], tenants: "items" },
  streamIssuerWrites: { roles: ["issuer"], tenants: "items" },
  streamRevokerWrites: { roles: ["revoker", "admin"], tenants: "items" },
  streamValidatorWrites: { roles: ["validator"], tenants: "items" },
  streamDelegations: { roles: ["issuer"], tenants: "items" },
  touchSessions: {
    roles: ["validator"],
    tenants: "record",
    shed: "touch",
    weight: { of: "items", each: 0.25 },
  },
  // Reports are only queued in this process, and the audit trail takes a bounded number of them.
  reportRefusals: {
    roles: ["validator"],
    tenants: "field",
    shed: "touch",
    weight: { of: "items", each: 0.0625 },
  },
  getSession: { roles: READERS, tenants: "record", shed: "list", weight: 1 },
  listSessions: {
    roles: READERS,
    tenants: "field",
    shed: "list",
    weight: { of: "pageSize", each: 0.5 },
  },
  // One script in each of 16 partitions.
  lookupSessions: { roles: READERS, tenants: "field", shed: "list", weight: 16 },
  updateSession: { roles: ["issuer"], tenants: "record", shed: "create", weight: 1 },
  // Updates up to 32 sessions at a time.
  updateSubjectSessions: { roles: ["issuer"], tenants: "field", shed: "create", weight: 16 },
  rotateSession: { roles: ["issuer"], tenants: "record", shed: "validate", weight: 1 },
  revokeSession: { roles: ["revoker", "admin"], tenants: "record", shed: "revoke", weight: 1 },
  revokeSubjectSessions: {
    roles: ["revoker", "admin"],
    tenants: "field",
    shed: "revoke",
    weight: 1,
  },
  // One script in each of 16 partitions.
  revokeTenantSessions: { roles: ["admin"], tenants: "field", shed: "revoke", weight: 16 },
  // Two steps on each of two indexes, then one script per session.
  revokeProviderSessions: {
    roles: ["revoker", "admin"],
    tenants: "field",
    shed: "revoke",
    weight: 4,
  },
  recoverSession: { roles: ["issuer"], tenants: "record", shed: "create", weight: 1 },
  // Import mappings are read and written by scripts of their own.
  importSessions: {
    roles: ["issuer"],
    tenants: "field",
    shed: "list",
    weight: { of: "items", each: 2 },
  },
  exchangeSession: { roles: ["issuer"], tenants: "field", shed: "validate", weight: 2 },
  revokeImportedSession: {
    roles: ["revoker", "admin"],
    tenants: "field",
    shed: "revoke",
    weight: 2,
  },
  // One script in each of 16 partitions. Revocations depend on it, so it is shed as late as they are.
  registerMigration: { roles: ["issuer"], tenants: "filter", shed: "revoke", weight: 16 },
  watchRevocations: { roles: ["validator", "admin"], tenants: "filter" },
  syncRevocations: { roles: ["validator"], tenants: "filter", shed: "sync", weight: 1 },
  streamSyncs: { roles: ["validator"], tenants: "items" },
  // One script in each of 16 partitions.
  listExpiries: { roles: ["validator", "admin"], tenants: "filter", shed: "list", weight: 16 },
  // The statistics of each day are read from 16 partitions in sequence.
  getStats: {
    roles: OBSERVERS,
    tenants: "optional",
    shed: "sync",
    weight: { of: "days", each: 4, defaultCount: 0 },
  },
  // Runs sequential steps of 25 sessions each.
  reapSessions: { roles: ["admin"], tenants: "deployment", shed: "list", weight: 128 },
  // One page scans up to 4,000 entries in sequential reads.
  listAuditEvents: { roles: OBSERVERS, tenants: "optional", shed: "list", weight: 128 },
  // One page sorts up to 10,000 clients.
  listWatchers: { roles: OBSERVERS, tenants: "deployment", shed: "list", weight: 16 },
  // One page reads up to 1,024 sessions in sequential steps.
  findSessions: { roles: OBSERVERS, tenants: "optional", shed: "list", weight: 128 },
  batchRevokeSessions: {
    roles: ["admin"],
    tenants: "optional",
    shed: "revoke",
    weight: { of: "sessionIds", each: 1 },
  },
  // One page reads and rewrites about 32 sessions, one at a time.
  reencryptSessions: { roles: ["admin"], tenants: "deployment", shed: "list", weight: 64 },
  revokeAllSessions: { roles: ["admin"], tenants: "deployment", shed: "revoke", weight: 16 },
  setIncidentMode: { roles: ["admin"], tenants: "deployment", shed: "revoke", weight: 16 },
  // Both scan the subject's partition in sequential steps.
  exportSubject: { roles: ["privacy"], tenants: "field", shed: "list", weight: 128 },
  eraseSubject: { roles: ["privacy"], tenants: "field", shed: "list", weight: 128 },
};

const SERVICES: Services = {
  ...SessionServiceService,
  ...RevocationServiceService,
  ...AdminServiceService,
};

const ROWS: ReadonlyMap<string, MethodRow> = new Map(
  Object.entries(RPC_METHODS).map(([name, row]) => [SERVICES[name as MethodName].path, row]),
);

/** The shedding class of every unary method, by gRPC path. */
export const SHEDDING_CLASS_OF: Readonly<Record<string, SheddingClass>> = Object.fromEntries(
  [...ROWS].flatMap(([path, { shed }]) => (shed === undefined ? [] : [[path, shed]])),
);

/** Returns the row for a gRPC path, or undefined for health, reflection and unknown methods. */
export function methodByPath(path: string): MethodRow | undefined {
  return ROWS.get(path);
}
