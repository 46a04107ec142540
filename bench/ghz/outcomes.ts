import { call, type Connection } from "#server/cli/operator/connection.js";
import { GetStatsRequest, type GetStatsResponse, ValidationOutcome } from "@coatcheck/proto";

/*
 * A wrong token is an answer, so its gRPC status is OK, and it is far cheaper than a right one. A
 * load generator cannot tell them apart. The authority's own counters can.
 */

/** Counts by name: each outcome of validations (`VALID`, …), `created`, `events` and `watchers`. */
export type Counts = Readonly<Record<string, number>>;

/** The name of an outcome, as the contract spells it. */
export function outcomeName(outcome: ValidationOutcome): string {
  return Object.entries(ValidationOutcome).find(([, code]) => code === outcome)?.[0] ?? "UNKNOWN";
}

/** Adds up counts by name. */
export function sumCounts(entries: readonly (readonly [string, number])[]): Counts {
  const sums: Record<string, number> = {};
  for (const [name, count] of entries) sums[name] = (sums[name] ?? 0) + count;
  return sums;
}

/** Reads the counters of replicas and adds them up. */
export async function readCounts(replicas: readonly Connection[]): Promise<Counts> {
  const entries: [string, number][] = [];
  for (const replica of replicas) {
    const getStats = replica.admin.getStats.bind(replica.admin);
    const stats: GetStatsResponse = await call(replica, getStats, GetStatsRequest.create());
    for (const { outcome, count } of stats.outcomes)
      entries.push([outcomeName(outcome), Number(count)]);
    entries.push(
      ["created", Number(stats.sessionsCreated)],
      ["events", Number(stats.eventsAppended)],
      ["watchers", stats.watchers],
    );
  }
  return sumCounts(entries);
}

interface Observed {
  readonly before: Counts;
  readonly after: Counts;
  /** The rise that the generator's successful calls should have caused. */
  readonly expected: Counts;
  /** True if calls failed, which the authority may have counted all the same. */
  readonly hasFailures?: boolean;
  /** True if others use the authority too: any counter may rise by more. */
  readonly isShared?: boolean;
}

/** Throws unless the counters rose as expected, and no other did. */
export function checkOutcomes({
  before,
  after,
  expected,
  hasFailures = false,
  isShared = false,
}: Observed): void {
  const wrong = Object.keys({ ...expected, ...after }).flatMap((name) => {
    const rise = (after[name] ?? 0) - (before[name] ?? 0);
    const wanted = expected[name] ?? 0;
    const mayExceed = isShared || (hasFailures && name in expected);
    const isRight = mayExceed ? rise >= wanted : rise === wanted;
    return isRight ? [] : [`${name} rose by ${rise} instead of ${wanted}`];
  });
  if (wrong.length > 0) {
    throw new Error(
      `The run is no result: in the authority ${wrong.join(", ")}. Tokens were refused, which is [OK] to a load generator; or the target has more replicas (--replica) or other users (--shared)`,
    );
  }
}

/** Throws if ghz sent a request twice. A repeated mutation changes nothing, but the counters may count it. */
export function checkNoRepeats(calls: number, requests: number): void {
  if (calls > requests) {
    throw new Error(
      `The run is no result: ghz sent ${calls} calls for ${requests} sessions, and a repeat changes nothing. Leave out --duration and --total, and set the length with seed --subjects`,
    );
  }
}

/** Throws unless some calls ended with the expected status and, but for an overload, all did. */
export function checkStatuses(
  { statuses, errors = {} }: { readonly statuses: Counts; readonly errors?: Counts },
  expected: string,
  isOverload: boolean,
): void {
  const hasOthers = Object.keys(statuses).some((status) => status !== expected);
  if (!(expected in statuses) || (hasOthers && !isOverload)) {
    throw new Error(
      `The run is no result: calls should end with ${expected}, and ended with ${JSON.stringify(statuses)}\n${Object.keys(errors).slice(0, 5).join("\n")}`,
    );
  }
}
