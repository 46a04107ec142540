// The metadata with which a client states the deadline of a write on the authority's clock (P-139).

/**
 * The metadata key. A response has one `<instance>=<ms>` entry, a reading of that instance's clock.
 * A request has such entries separated by commas, or `?` if it only asks for a reading.
 */
export const CLOCK_METADATA_KEY = "coatcheck-clock";

/** The most entries that the authority reads from a request. */
export const CLOCK_ENTRIES_MAX = 8;

const CLOCK_ENTRY = /^(\w{1,16})=(\d{1,15})$/;

/** Revocations are not listed, because a late one is safer than a lost one. */
const EXPIRING_WRITE =
  /(?:^|\/)(?:(?:Create|Update|Rotate|Recover|Exchange)Session|(?:UpdateSubject|Import)Sessions|StreamIssuerWrites)$/;

/** True if a method, given by its name or path, must not start after its caller has given up. */
export function isExpiringWrite(method: string): boolean {
  return EXPIRING_WRITE.test(method);
}

/** Returns the times in a metadata value, by instance. Malformed entries are ignored. */
export function parseClockEntries(value: unknown): Map<string, number> {
  const times = new Map<string, number>();
  if (typeof value !== "string") return times;
  for (const entry of value.split(",", CLOCK_ENTRIES_MAX)) {
    const [, instance, ms] = CLOCK_ENTRY.exec(entry) ?? [];
    if (instance !== undefined) times.set(instance, Number(ms));
  }
  return times;
}
