import type { KeyedMutex } from "../../base/keyed-mutex.ts";
import type { RevocationEvent } from "../../session/event.ts";
import type { Revision } from "../../session/revision.ts";
import type { RevocationLog } from "../../store/revocation-log.ts";
import { StoreUnavailableError } from "../../store/store-error.ts";

export interface PastReader {
  readonly log: RevocationLog;
  /**
   * Lets an instance read one partition's past at a time. Decoding all of them in one turn of the
   * event loop would stall its calls.
   */
  readonly pastReads: KeyedMutex;
}

/** Selects the events of one generation that lead up to a revision. */
interface PastQuery {
  readonly through: Revision;
  readonly countMax: number;
  /** The time of the oldest event that is wanted, in ms. */
  readonly sinceMs: number;
}

/**
 * Reads the latest events up to a revision, as far as the log retains them. The store does not
 * report where a trimmed log begins, so a binary search finds the first event.
 */
export async function readPast(
  { log, pastReads }: PastReader,
  { through, countMax, sinceMs }: PastQuery,
): Promise<readonly RevocationEvent[]> {
  const { partition } = through;
  let low = Math.max(0, through.sequence - countMax);
  let high = through.sequence;
  // The first probe is the lower end, which ends the search in a busy or a young log.
  for (let sequence = low; low < high; sequence = Math.floor((low + high) / 2)) {
    const { events } = await log.pullHistory(partition, { ...through, sequence }, 1);
    const [next] = events;
    if (next !== undefined && next.atMs >= sinceMs) high = sequence;
    else low = sequence + 1;
  }
  const count = through.sequence - low;
  if (count === 0) return [];
  const { verdict, events } = await pastReads.runExclusive(
    "",
    async () => await log.pullHistory(partition, { ...through, sequence: low }, count),
  );
  if (verdict === "continue") return events;
  throw new StoreUnavailableError(
    `Cannot read the past events of partition ${partition}: its log has changed meanwhile`,
    "no",
  );
}
