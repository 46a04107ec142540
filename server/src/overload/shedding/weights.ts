import { methodByPath } from "../../calls/method-table.ts";
import { requestSize } from "../../calls/request-size.ts";

/*
 * Computes the weight of each call: its cost to Redis, this process and the socket, relative to one
 * validation. The in-flight limits count weight, so a batch of 256 tokens takes the capacity of 256
 * validations.
 *
 * The fractions in method-table.ts are based on the Redis script times from the benchmark
 * `store/blocking`. A batch item, a touch and a page entry each take a third to a half of the time
 * of a single validation. A batch item still weighs 1, because its response carries the whole session.
 * A page entry weighs 0.5, because most pages are shorter than the requested size.
 *
 * A large request also has a minimum weight that is proportional to its size.
 */

/** The default page size, which is more than most users have sessions. */
export const PAGE_SIZE_DEFAULT = 50;

/** The request size in bytes that has the same weight as one validation. */
const BYTES_PER_WEIGHT = 4096;

/** The weight of a full batch, the heaviest valid call. Larger requests fail validation. */
const WEIGHT_MAX = 256;

/** The weight of reading attribute history: up to 10 versions to decrypt and decode. */
const HISTORY_WEIGHT = 10;

/** Returns a call's weight, an integer from 1 to 256, given its gRPC path and its request. */
export function callWeight(path: string, request: unknown): number {
  const row = methodByPath(path)?.weight ?? 1;
  if (typeof request !== "object" || request === null) {
    return 1;
  }
  const weight =
    typeof row === "number"
      ? row
      : row.each * countOf(Reflect.get(request, row.of), row.defaultCount);
  const adjustedWeight = Math.ceil(
    Math.max(weight + extraReadWeight(request), requestSize(request) / BYTES_PER_WEIGHT),
  );
  return Math.min(Math.max(1, adjustedWeight), WEIGHT_MAX);
}

/** Returns the weight of the optional extra reads that a request asks for. */
function extraReadWeight(request: object): number {
  const isRestoring = (Reflect.get(request, "restoreVersion") ?? 0n) !== 0n;
  if (isRestoring || Reflect.get(request, "includeHistory") === true) return HISTORY_WEIGHT;
  // A validation for any tenant reads the session first.
  return Reflect.get(request, "anyTenant") === undefined ? 0 : 1;
}

/** Returns the length of a list or a requested page size, or `defaultCount` if there is neither. */
function countOf(value: unknown, defaultCount = PAGE_SIZE_DEFAULT): number {
  if (Array.isArray(value)) {
    return value.length;
  }
  return typeof value === "number" && value > 0 ? value : defaultCount;
}
