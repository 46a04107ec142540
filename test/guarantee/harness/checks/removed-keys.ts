import type { HistoryRecord, ValidationRun } from "../history.ts";
import { CLOCK_DRIFT, type Evidence } from "./evidence.ts";
import { type CheckResult, checkCases } from "./violation.ts";

/** How long a receiver may accept a removed key's tokens. The services have no stale limit. */
export const KEY_BOUND_MS = 60_000 * (1 + CLOCK_DRIFT);

/** `afterMs` is the time from the removal to the last validation, and negative before the removal. */
type RemovedKeyResult = HistoryRecord<ValidationRun> & { readonly afterMs: number };

/** Finds all validations of the tokens whose key was removed at some time. */
export function findRemovedKeyResults({ history }: Evidence): RemovedKeyResult[] {
  const removedMs = new Map<string | undefined, number>();
  const keys = new Map<string, string | undefined>();
  for (const record of history) {
    if (record.kind === "key-removed") removedMs.set(record.key, record.atMs);
    if (record.kind === "returned" && record.ticket) keys.set(record.ticket.id, record.ticket.key);
  }
  return history.flatMap((record) => {
    if (record.kind !== "validated") return [];
    const atMs = removedMs.get(keys.get(record.ticket));
    return atMs === undefined ? [] : [{ ...record, afterMs: record.lastMs - atMs }];
  });
}

/** P-150: no service accepts a token more than 60 s after the last instance dropped its key. */
export function checkRemovedKeys(evidence: Evidence): CheckResult {
  const results = findRemovedKeyResults(evidence).filter(({ afterMs }) => afterMs > KEY_BOUND_MS);
  return checkCases("P-150", results, ({ by, ticket, answer, afterMs, lastMs: atMs }) => {
    const sentence = `${by} accepted ${ticket} ${afterMs.toFixed(1)} ms after its key was removed`;
    return answer === "valid" ? { atMs, sentence } : undefined;
  });
}
