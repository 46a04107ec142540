import {
  AdminServiceService,
  RevocationServiceService,
  SessionServiceService,
} from "@coatcheck/proto";

import type { Role } from "../../callers/caller.js";
import type { SheddingClass } from "./shedding-order.js";

/*
 * The admission rules of every RPC method: roles and tenant scope (authorization.ts), shedding
 * class (shedding-order.ts) and weight (weights.ts).
 *
 * The table's type is made from the generated services, so a method that is added
 * to the contract does not compile until it has a row here, and a row that says
 * how to find the tenant only compiles where the request has such a field. A method
 * that has no row all the same is refused (S-27).
 *
 * `tenants` says how a call is kept to the caller's own tenants (S-28):
 *
 * - `field`: the request names one tenant, and it must be the caller's. With `any_tenant` in
 *   its place, that is a `filter`.
 * - `filter`: the request names several, all of them the caller's; none means all
 *   that the caller has.
 * - `optional`: as `field`, but an empty one means every tenant, so only a caller
 *   of every tenant may leave it empty.
 * - `items`: each item names its own. One that is not the caller's fails alone, in
 *   the handler, as every item of a batch does.
 * - `record`: the request names a session or a token. The store compares the
 *   record's tenant with the caller's, and with the one that the request names if it
 *   does. Another tenant's session is not found: whoever may not see it is not told
 *   that it exists.
 * - `deployment`: it is about all tenants, so only a caller of every tenant may.
 */

/** The ways in which a call is kept to the caller's own tenants. */
export type TenantScope = "field" | "filter" | "optional" | "items" | "record" | "deployment";

/** The weight of each item of a request, or of each entry of the page that it asks for. */
interface PerItem<Field> {
  readonly of: Field;
  readonly each: number;
  /** The number where the request gives none. @default PAGE_SIZE_DEFAULT */
  readonly otherwise?: number;
}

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

/** A method of the contract, as generated code calls it. */
export type MethodName = keyof Services;

/** The request of a method, decoded. */
type RequestOf<Method extends MethodName> = Required<
  ReturnType<Services[Method]["requestDeserialize"]>
>;

/** The methods that name sessions by an id or a token; a tenant beside it is a precondition. */
type OfSessions =
  | "getSession"
  | "updateSession"
  | "rotateSession"
  | "revokeSession"
  | "recoverSession"
  | "touchSessions";

/** The scopes that a request of this shape can have. */
type ScopeOf<Request> = Request extends { readonly tenantId: string }
  ? "field" | "optional"
  : Request extends { readonly tenantIds: readonly string[] }
    ? "filter"
    : Request extends { readonly items: readonly { readonly tenantId: string }[] }
      ? "items"
      : "record" | "deployment";

type MethodTable = {
  readonly [Method in MethodName]: MethodRow & {
    readonly tenants: Method extends OfSessions ? "record" : ScopeOf<RequestOf<Method>>;
  } & (Method extends "watchRevocations" ? unknown : Load<keyof RequestOf<Method>>);
};

const READERS = ["issuer", "revoker", "auditor", "admin"] as const;
const OBSERVERS = ["auditor", "admin"] as const;

/** One row per method. A caller with several roles may do what any of them may. */
export const RPC_METHODS: MethodTable = {
  createSession: { roles: ["issuer"], tenants: "field", shed: "create", weight: 1 },
  validateSession: { roles: ["validator"], tenants: "field", shed: "validate", weight: 1 },
  batchValidateSessions: {
    roles: ["validator"],
    tenants: "items",
    shed: "validate",
    weight: { of: "items", each: 1 },
  },
  touchSessions: {
    roles: ["validator"],
    tenants: "record",
    shed: "touch",
    weight: { of: "items", each: 0.25 },
  },
  // They stay in this process; the audit trail takes a bounded number of them.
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
  updateSession: { roles: ["issuer"], tenants: "record", shed: "create", weight: 1 },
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
  watchRevocations: { roles: ["validator", "admin"], tenants: "filter" },
  syncRevocations: { roles: ["validator"], tenants: "filter", shed: "sync", weight: 1 },
  // Each day is read in 16 partitions, one after the other.
  getStats: {
    roles: OBSERVERS,
    tenants: "optional",
    shed: "sync",
    weight: { of: "days", each: 4, otherwise: 0 },
  },
  // Steps of 25 sessions that follow each other.
  reapSessions: { roles: ["admin"], tenants: "deployment", shed: "list", weight: 128 },
  // Up to 4,000 entries are looked at for a page, in pieces that follow each other.
  listAuditEvents: { roles: OBSERVERS, tenants: "optional", shed: "list", weight: 128 },
  // Up to 10,000 instances are sorted for a page.
  listWatchers: { roles: OBSERVERS, tenants: "deployment", shed: "list", weight: 16 },
  // Up to 1,024 sessions are read for a page, in steps that follow each other.
  findSessions: { roles: OBSERVERS, tenants: "optional", shed: "list", weight: 128 },
  batchRevokeSessions: {
    roles: ["admin"],
    tenants: "optional",
    shed: "revoke",
    weight: { of: "sessionIds", each: 1 },
  },
  // Some 32 sessions are read and written for a page, one after the other.
  reencryptSessions: { roles: ["admin"], tenants: "deployment", shed: "list", weight: 64 },
  revokeAllSessions: { roles: ["admin"], tenants: "deployment", shed: "revoke", weight: 16 },
  setIncidentMode: { roles: ["admin"], tenants: "deployment", shed: "revoke", weight: 16 },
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
export function methodAt(path: string): MethodRow | undefined {
  return ROWS.get(path);
}
