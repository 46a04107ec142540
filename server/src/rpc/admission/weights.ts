import { byPath, type MethodName, type RequestOf } from "./authorization.js";
import { sizeOf } from "./readable.js";

/*
 * Lists the weight of each call: what it makes Redis, this process and the socket do, where
 * one validation is 1. Limits of calls count weight, so that a batch of 256 tokens takes the
 * room of 256 validations.
 *
 * The fractions follow the time that scripts take in Redis, which `npm run bench:scripts`
 * prints: an item of a batch, a use and an entry of a page take a third to a half of the time
 * of a single validation. An item weighs 1 all the same, because its answer carries the whole
 * session, and so does half an entry of a page: most pages are asked for larger than they are.
 *
 * A call weighs at least a share of its bytes, whatever it asks for.
 */

/** The sessions on a page of no given size: enough for any default policy, many times over. */
export const PAGE_SIZE_DEFAULT = 50;

/** The bytes of a request that weigh as much as a validation. */
const BYTES_OF_ONE = 4096;

/** The weight of the heaviest valid call, a full batch. What claims more is refused by its rules. */
const WEIGHT_MAX = 256;

/** The weight of a history: each of up to 10 versions is a whole session to decrypt and decode. */
const HISTORY_WEIGHT = 10;

/** The weight of each item of a request, or of each entry of the page that it asks for. */
interface PerItem<Field> {
  readonly of: Field;
  readonly each: number;
  /** The number where the request gives none. @default PAGE_SIZE_DEFAULT */
  readonly otherwise?: number;
}

type UnaryMethod = Exclude<MethodName, "watchRevocations">;

/** The weight of every unary method. One that has no row here does not compile. */
export const WEIGHTS: {
  readonly [Method in UnaryMethod]: number | PerItem<keyof RequestOf<Method> & string>;
} = {
  createSession: 1,
  validateSession: 1,
  batchValidateSessions: { of: "items", each: 1 },
  touchSessions: { of: "items", each: 0.25 },
  // They stay in this process; the audit trail takes a bounded number of them.
  reportRefusals: { of: "items", each: 0.0625 },
  getSession: 1,
  listSessions: { of: "pageSize", each: 0.5 },
  updateSession: 1,
  rotateSession: 1,
  revokeSession: 1,
  revokeSubjectSessions: 1,
  // One script in each of 16 partitions.
  revokeTenantSessions: 16,
  recoverSession: 1,
  // Tickets are read and written by scripts of their own.
  importSessions: { of: "items", each: 2 },
  exchangeSession: 2,
  revokeImportedSession: 2,
  syncRevocations: 1,
  // Each day is read in 16 partitions, one after the other.
  getStats: { of: "days", each: 4, otherwise: 0 },
  // Steps of 25 sessions that follow each other.
  reapSessions: 128,
  // Up to 4,000 entries are looked at for a page, in pieces that follow each other.
  listAuditEvents: 128,
  // Up to 10,000 instances are sorted for a page.
  listWatchers: 16,
  // Up to 1,024 sessions are read for a page, in steps that follow each other.
  findSessions: 128,
  batchRevokeSessions: { of: "sessionIds", each: 1 },
  // Some 32 sessions are read and written for a page, one after the other.
  reencryptSessions: 64,
  revokeAllSessions: 16,
  setIncidentMode: 16,
};

const ROWS: ReadonlyMap<string, number | PerItem<string>> = byPath(WEIGHTS);

/** Weighs a call by its path on the wire and its request: a whole number, 1 to 256. */
export function weigh(path: string, request: unknown): number {
  const row = ROWS.get(path) ?? 1;
  if (typeof request !== "object" || request === null) {
    return 1;
  }
  const weight =
    typeof row === "number" ? row : row.each * countOf(Reflect.get(request, row.of), row.otherwise);
  const heavier = Math.ceil(Math.max(weight + readsOf(request), sizeOf(request) / BYTES_OF_ONE));
  return Math.min(Math.max(1, heavier), WEIGHT_MAX);
}

/** Weighs what is read only where a request asks for it. */
function readsOf(request: object): number {
  const isRestoring = (Reflect.get(request, "restoreVersion") ?? 0n) !== 0n;
  if (isRestoring || Reflect.get(request, "includeHistory") === true) return HISTORY_WEIGHT;
  // A validation for any tenant reads the session first.
  return Reflect.get(request, "anyTenant") === undefined ? 0 : 1;
}

/** Counts the items of a list, or the entries of a page of that size. */
function countOf(value: unknown, otherwise = PAGE_SIZE_DEFAULT): number {
  if (Array.isArray(value)) {
    return value.length;
  }
  return typeof value === "number" && value > 0 ? value : otherwise;
}
