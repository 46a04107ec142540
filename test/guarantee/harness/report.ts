import type { Evidence } from "./checks/evidence.ts";
import { findRemovedKeyResults, KEY_BOUND_MS } from "./checks/removed-keys.ts";
import { findStaleAccepts } from "./checks/staleness.ts";
import type { Violation } from "./checks/violation.ts";
import { type Episode, episodeAt } from "./faults/fault.ts";
import { type Family, filterFaults } from "./faults/faults.ts";
import type { CallCounts, TransportCounts, HistoryRecord, SignedSessionCounts } from "./history.ts";

const COLUMNS = ["fault", "times", "max staleness", "max recovery", "violations"];

/**
 * For each kind of fault: how often it ran, the longest staleness, the longest recovery, and the
 * violations per invalidated token.
 */
export function formatTable(evidence: Evidence, violations: readonly Violation[]): string {
  const { episodes, trials } = evidence;
  const accepts = findStaleAccepts(evidence);
  const names = [...new Set(episodes.map(({ fault }) => fault.name))].sort();
  const rows = names.map((name) => {
    const own = episodes.filter(({ fault }) => fault.name === name);
    function isOwn(atMs: number): boolean {
      return episodeAt(episodes, atMs)?.fault.name === name;
    }
    const stale = accepts.filter(({ endedMs }) => isOwn(endedMs));
    return [
      name,
      String(own.length),
      formatMaxMs(stale.map(({ atMs, endedMs }) => atMs - endedMs)),
      formatMaxMs(own.map(({ endedMs, wellMs }) => wellMs - endedMs)),
      outOf(violations.filter(({ atMs }) => isOwn(atMs)).length, trials.filter(isOwn).length),
    ];
  });
  const widths = COLUMNS.map((head, column) =>
    Math.max(head.length, ...rows.map((row) => row[column]?.length ?? 0)),
  );
  return [COLUMNS, ...rows]
    .map((row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join("  "))
    .join("\n");
}

/** Counts the kinds and families of faults that took effect, and names the other families. */
export function formatReach(
  families: readonly Family[],
  episodes: readonly Pick<Episode, "fault" | "hasHit">[],
): string {
  const reached = filterFaults(families, (kind) =>
    episodes.some(({ fault, hasHit }) => hasHit && fault === kind),
  );
  const missed = families
    .map(({ name }) => name)
    .filter((name) => !reached.some((family) => family.name === name));
  return (
    `Reached ${countKinds(reached)} of ${countKinds(families)} kinds of faults, ` +
    `in ${reached.length} of ${families.length} families` +
    (missed.length === 0 ? "" : `\nNOT TESTED: faults of the families ${missed.join(", ")}`)
  );
}

export function countKinds(families: readonly Family[]): number {
  return families.flatMap(({ faults }) => faults).length;
}

export function totalTransportCounts(
  records: readonly HistoryRecord[],
  kind: keyof TransportCounts,
): CallCounts {
  const last = new Map<string, CallCounts>();
  for (const record of records) if (record.kind === "carried") last.set(record.by, record[kind]);
  function total(name: keyof CallCounts): number {
    return [...last.values()].reduce((sum, counts) => sum + counts[name], 0);
  }
  return {
    streamed: total("streamed"),
    unary: total("unary"),
    cut: total("cut"),
    late: total("late"),
  };
}

/** Counts the delegation tokens that a cache accepted, and those checked again after their end. */
export function countDelegations({ history, lifetimes, boundMs, mayBeLost }: Evidence) {
  const [accepted, checked] = [new Set<string>(), new Set<string>()];
  for (const record of history) {
    if (record.kind !== "validated" || record.answer === "unavailable") continue;
    const { ticket, source, lastMs } = record;
    const expiry = lifetimes.delegationExpiryOf(ticket);
    if (expiry === undefined) continue;
    if (source === "cache") accepted.add(ticket);
    const endedMs = lifetimes.endOf(ticket);
    const isTrial = lastMs > endedMs + boundMs && lastMs < expiry.earliestMs && !mayBeLost(endedMs);
    if (isTrial && accepted.has(ticket)) checked.add(ticket);
  }
  return { accepted: accepted.size, checked: checked.size };
}

/**
 * Sums the SDK clients' counters of signed sessions. It also counts the cases that could show a
 * violation, as pairs of a client and a token that it validated more than L after the token's
 * invalidation: `checked` if the signed session had filled its cache, and `replayed` if that was
 * its first validation of the token.
 */
export function countSignedSessions({ history, lifetimes, boundMs, mayBeLost }: Evidence) {
  const counts = new Map<string, SignedSessionCounts>();
  const [signed, seen, filled] = [new Set<string>(), new Set<string>(), new Set<string>()];
  const [checked, replayed] = [new Set<string>(), new Set<string>()];
  for (const record of history) {
    if (record.kind === "signed-counts") counts.set(record.by, record);
    if (record.kind === "signed-used") filled.add(`${record.by} ${record.ticket}`);
    if (record.kind === "returned" && record.ticket?.isSigned === true)
      signed.add(record.ticket.id);
    if (record.kind !== "validated" || !signed.has(record.ticket)) continue;
    const pair = `${record.by} ${record.ticket}`;
    const endedMs = lifetimes.endOf(record.ticket);
    const lateMs = mayBeLost(endedMs) ? Infinity : endedMs + boundMs;
    if (record.lastMs > lateMs && filled.has(pair)) checked.add(pair);
    if (record.firstMs > lateMs && !seen.has(pair)) replayed.add(pair);
    seen.add(pair);
  }
  const ignored: Record<string, number> = {};
  for (const [cause, count] of [...counts.values()].flatMap((each) => Object.entries(each.ignored)))
    ignored[cause] = (ignored[cause] ?? 0) + count;
  const used = [...counts.values()].reduce((sum, each) => sum + each.used, 0);
  return { clients: counts.size, used, ignored, checked: checked.size, replayed: replayed.size };
}

/**
 * Counts the cases that only a receiver's reading of the log's past decides, as pairs of a client
 * and a signed session. `used`: it filled the cache, although a revocation in its partition lay
 * between its signing and the client's start. `replayed`: its token had ended before that start.
 * Both events precede the start by more than L, so that every authority instance knew them.
 */
export function countAcrossStarts({ history, lifetimes, boundMs, mayBeLost }: Evidence) {
  const [sentMs, startedMs] = [new Map<string, number>(), new Map<string, number>()];
  const signed = new Map<string, { partition: number | undefined; byMs: number }>();
  const revocations: { partition: number; sentMs: number; returnedMs: number }[] = [];
  const [used, replayed] = [new Set<string>(), new Set<string>()];
  function isBeforeStart(atMs: number, by: string): boolean {
    return atMs + boundMs < (startedMs.get(by) ?? -Infinity) && !mayBeLost(atMs);
  }
  for (const record of history) {
    if (record.kind === "started") startedMs.set(record.by, record.atMs);
    if (record.kind === "sent") sentMs.set(record.call, record.atMs);
    if (record.kind === "returned") {
      const { call, ticket, revision, wasEnded, wasUnknown, atMs } = record;
      if (ticket?.isSigned === true)
        signed.set(ticket.id, { partition: ticket.issued?.partition, byMs: atMs });
      // Any other revocation may return the revision of an earlier event.
      if (revision !== undefined && wasEnded === false && wasUnknown === false)
        revocations.push({ ...revision, sentMs: sentMs.get(call) ?? 0, returnedMs: atMs });
    }
    if (record.kind !== "signed-used" && record.kind !== "validated") continue;
    const { by, ticket } = record;
    const copy = signed.get(ticket);
    if (copy === undefined) continue;
    if (record.kind === "validated") {
      const hasResult = record.answer !== "unavailable";
      if (hasResult && isBeforeStart(lifetimes.endOf(ticket), by)) replayed.add(`${by} ${ticket}`);
      continue;
    }
    const later = revocations.filter(
      (each) => each.partition === copy.partition && each.sentMs > copy.byMs,
    );
    if (later.some(({ returnedMs }) => isBeforeStart(returnedMs, by))) used.add(`${by} ${ticket}`);
  }
  return { used: used.size, replayed: replayed.size };
}

export function formatSignedSessions(counts: ReturnType<typeof countSignedSessions>): string {
  const { clients, used, ignored, checked, replayed } = counts;
  const causes = Object.entries(ignored).map(([cause, count]) => `${cause} ${count}`);
  return (
    `Signed sessions: ${used} used by ${clients} SDK clients; more than L after their invalidation, ` +
    `${checked} of them checked and ${replayed} replayed to a client that had not seen them\n` +
    `Signed sessions ignored: ${causes.length === 0 ? "none" : causes.sort().join(", ")}`
  );
}

/**
 * Counts the key removals, and the tokens that one process accepted from its cache and validated
 * again past the bound, when only the removal could have ended them.
 */
export function countKeyRemovals(evidence: Evidence) {
  const { history, lifetimes } = evidence;
  const [cached, probed] = [new Set<string>(), new Set<string>()];
  let latestMs = 0;
  for (const { by, ticket, answer, source, lastMs, afterMs } of findRemovedKeyResults(evidence)) {
    if (source === "cache") cached.add(`${by} ${ticket}`);
    if (answer === "valid") latestMs = Math.max(latestMs, afterMs);
    const expiryMs = lifetimes.delegationExpiryOf(ticket)?.earliestMs ?? 0;
    const isLive =
      lastMs < Math.min(lifetimes.endOf(ticket), lifetimes.deadlineOf(ticket), expiryMs);
    if (afterMs > KEY_BOUND_MS && isLive && cached.has(`${by} ${ticket}`)) probed.add(ticket);
  }
  const removals = history.filter(({ kind }) => kind === "key-removed").length;
  return { removals, probed: probed.size, latestMs };
}

/** Formats "count of trials". A zero gets its 95 % upper bound, 3/n by the rule of three. */
export function outOf(count: number, trials: number): string {
  if (count === 0 && trials === 0) return "none counted";
  const percent = Math.min(100, (3 / trials) * 100);
  const upperBound = count === 0 ? ` (below ${String(Number(percent.toPrecision(2)))} %)` : "";
  return `${count} of ${trials}${upperBound}`;
}

function formatMaxMs(times: readonly number[]): string {
  return `${Math.max(0, ...times).toFixed(0)} ms`;
}
