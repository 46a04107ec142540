import { methodAt } from "./methods.js";
import { sizeOf } from "./readable.js";

/*
 * Computes the weight of each call: what it makes Redis, this process and the socket do, where
 * one validation is 1. Limits of calls count weight, so that a batch of 256 tokens takes the
 * room of 256 validations.
 *
 * The fractions in methods.ts follow script times in Redis, which `npm run bench:scripts`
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

/** Weighs a call by its path on the wire and its request: a whole number, 1 to 256. */
export function weigh(path: string, request: unknown): number {
  const row = methodAt(path)?.weight ?? 1;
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
